"""Makes CPython behave like a notebook inside a worker. JavaScript calls the functions in `entry`."""


async def warm_up() -> None:
    """Prepares this heap to be the template of Python runs."""
    from . import packages

    # Importing `warming` must not make the node compile the standard library beside the build.
    packages.may_download = False
    from . import warming

    await warming.warm_up()


def preload() -> None:
    """Prepares the template to be the one with SciPy and scikit-learn."""
    from . import warming

    warming.preload()
