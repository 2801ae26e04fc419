"""Turns matplotlib figures and other images into the run's pictures."""

import sys
from binascii import b2a_base64
from collections import deque
from collections.abc import Iterable
from functools import wraps
from importlib import import_module
from io import BytesIO
from itertools import islice
from types import SimpleNamespace
from typing import Any

from . import hooks, runs
from .callers import is_user_code

IMAGES_MAX = 8
# Limits the values of each container, and those after which no further container is opened.
NESTED_VALUES_MAX = 100_000
SIDE_PIXELS_MAX = 8000
SIDE_PIXELS_MIN = 200
EMPTY_FIGURE_WARNING = (
    "`savefig` saved an empty figure. As in Jupyter, `plt.show()` and the end of a run close the figures, so save before that, "
    "or keep the figure in a variable and call its `savefig`."
)

_SCALAR_TYPES = frozenset({type(None), bool, int, float, str})
_PLAIN_TYPES = _SCALAR_TYPES | {list, tuple, dict}
_COLLECTION_TYPES: tuple[Any, ...] = (list, tuple, set, frozenset, deque)
_IMAGE_SIGNATURES = (b"\x89PNG\r\n\x1a\n", b"\xff\xd8\xff", b"GIF87a", b"GIF89a")
_IMAGE_ENDINGS = (b"IEND\xaeB`\x82", b"\xff\xd9", b"\0;")

# pyplot's registry of figure managers, once it is imported.
_open_figures: dict[int, Any] = {}
# Whether `plt.show()` closes the figures, as it does with Jupyter's backend but not with "Agg".
is_inline = True


def install() -> None:
    hooks.after_import("matplotlib", lambda module: _observe_backend(module, "use"))
    hooks.after_import("matplotlib.pyplot", _adapt_pyplot)
    hooks.after_import("matplotlib.figure", _adapt_figure)
    hooks.after_import("PIL.Image", lambda module: setattr(module.Image, "show", _show_method))


def show(value: Any) -> bool:
    """Adds the value to the run's picture if it is an image, and returns whether it is."""
    if (figure := _figure_of(value)) is not None:
        _show_figure(figure)
        return True
    if isinstance(value, getattr(sys.modules.get("plotly.basedatatypes"), "BaseFigure", ())):
        import_module("plotly.io").show(value)
        return True
    if callable(getattr(type(value), "_repr_png_", None)):
        value = value._repr_png_()
        # IPython's protocol allows a pair of data and metadata.
        value = value[0] if isinstance(value, tuple) else value
    if not _is_image(value):
        return False
    if _has_room():
        runs.current.images.append(bytes(value))
    return True


def show_remaining(result: object) -> None:
    """Shows what the run has left open or returned."""
    nested = _nested_images(result)
    if type(result) in _PLAIN_TYPES and not _open_figures and not nested:
        return
    figure = _figure_of(result)
    open_ids = {id(manager.canvas.figure) for manager in _open_figures.values()}
    if any(map(_is_image, (result, *nested))):
        # The code has rendered its figure itself.
        _close_figures()
    _show_open_figures()
    _close_figures()
    if id(figure) not in open_ids:
        show(result)
    # One more than fits gives the warning.
    for image in [image for image in nested if id(image) not in open_ids][: IMAGES_MAX + 1]:
        show(image)


def take() -> dict[str, object]:
    """Returns the reply's fields for the images that the run has shown."""
    state = runs.current
    if not state.images:
        return {}
    # `plt.show()` followed by `fig` gives the same image twice.
    images = list(dict.fromkeys(state.images))
    state.images.clear()
    picture = _combine(images)
    if picture is None:
        return {}
    fields: dict[str, object] = {"picture": b2a_base64(picture, newline=False).decode()}
    if len(images) > 1:
        fields["figures"] = [b2a_base64(image, newline=False).decode() for image in _fit(images, state.result_bytes_max)]
    return fields


def _fit(images: list[bytes], bytes_max: int) -> list[bytes]:
    if sum(map(len, images)) <= bytes_max:
        return images
    share = bytes_max // len(images)
    try:
        return [image if len(image) <= share else _shrink(_stack([image]), share) for image in images]
    except ImportError, OSError:
        return []


def _combine(images: list[bytes]) -> bytes | None:
    state = runs.current
    if len(images) == 1 and len(images[0]) <= state.result_bytes_max:
        return images[0]
    try:
        picture = _shrink(_stack(images), state.result_bytes_max)
    except (ImportError, OSError) as error:
        if len(images) > 1:
            state.warn_once(f"The picture is only the last image, because Pillow could not combine the images: {error}")
        picture = images[-1]
    if len(picture) <= state.result_bytes_max:
        return picture
    state.warn_once("The picture was omitted because it exceeds `result_bytes`. Raise that limit, or save the image to a file.")
    return None


def discard() -> None:
    """Drops the figures of a failed run, so that the next attempt does not draw over them."""
    runs.current.images.clear()
    _close_figures()


def detach_open() -> dict[int, object]:
    managers = dict(_open_figures)
    _open_figures.clear()
    return managers


def attach_open(managers: dict[int, object]) -> None:
    _open_figures.update(managers)


def is_whole_image(value: object) -> bool:
    """Returns False for a mere header, which code that inspects a file often returns."""
    if not isinstance(value, bytes | bytearray) or not _is_image(value):
        return False
    return value.endswith(_IMAGE_ENDINGS) or int.from_bytes(value[4:8], "little") + 8 == len(value)


def _is_image(value: object) -> bool:
    if not isinstance(value, bytes | bytearray):
        return False
    return value.startswith(_IMAGE_SIGNATURES) or (value.startswith(b"RIFF") and value[8:12] == b"WEBP")


def is_artist(value: object) -> bool:
    return isinstance(value, getattr(sys.modules.get("matplotlib.artist"), "Artist", ()))


def _adapt_pyplot(pyplot: Any) -> None:
    global _open_figures
    _open_figures = sys.modules["matplotlib._pylab_helpers"].Gcf.figs
    # A custom backend would not do, because scripts often select "Agg" themselves.
    pyplot.show = wraps(pyplot.show)(lambda *args, **options: _show_pyplot(*args, **options))
    _observe_backend(pyplot, "switch_backend")


def _show_pyplot(close: object = None, block: object = None, **_options: object) -> None:
    _show_open_figures()
    if is_inline and close is not False and block is not False:
        _close_figures()


def select_backend(name: object) -> None:
    global is_inline
    is_inline = "inline" in str(name)


def _observe_backend(module: Any, name: str) -> None:
    original = getattr(module, name)

    @wraps(original)
    def select(*args: Any, **options: Any) -> None:
        backend = next(iter(args), options.get("backend") or options.get("newbackend"))
        original(*args, **options)
        if is_user_code(sys._getframe().f_back):
            select_backend(backend)

    setattr(module, name, select)


def _adapt_figure(module: Any) -> None:
    original = module.Figure.savefig

    @wraps(original)
    def savefig(self: Any, *args: Any, **options: Any) -> Any:
        if sys._getframe(1).f_globals is not globals() and _is_empty(self):
            runs.current.warn_once(EMPTY_FIGURE_WARNING)
        return original(self, *args, **options)

    module.Figure.savefig = savefig
    module.Figure.show = _show_method


def _is_empty(figure: Any) -> bool:
    """Calls such as `plt.title` and `plt.legend` create axes in a new figure, but draw nothing."""
    if figure.artists or figure.lines or figure.patches or figure.images or figure.legends or figure.subfigs:
        return False
    if any(text is not figure._suptitle for text in figure.texts):
        return False
    return not any(axes.has_data() or axes.texts or axes.tables or axes.artists or axes.child_axes for axes in figure.axes)


def _show_method(self: object, *_args: object, **_kwargs: object) -> None:
    show(self)


def _nested_images(result: object) -> list[object]:
    """Returns the images inside collections and records, such as a tool's text and screenshot."""
    if type(result) in _SCALAR_TYPES:
        return []
    image_types = (getattr(sys.modules.get("PIL.Image"), "Image", ()), getattr(sys.modules.get("matplotlib.figure"), "Figure", ()))
    images = []
    containers = [result]
    seen_ids = {id(result)}
    values_left = NESTED_VALUES_MAX
    # The list grows during the loop, which makes the search breadth-first.
    for container in containers:
        if values_left <= 0:
            break
        values = list(islice(_members(container), NESTED_VALUES_MAX))
        values_left -= len(values)
        for value in values:
            kind = type(value)
            if kind in _SCALAR_TYPES or id(value) in seen_ids:
                continue
            seen_ids.add(id(value))
            if issubclass(kind, image_types) or (issubclass(kind, bytes | bytearray) and is_whole_image(value)):
                images.append(value)
            else:
                containers.append(value)
    return images


def _members(value: Any) -> Iterable[object]:
    """Uses the methods of the built-in types, so that no code of a subclass runs."""
    kind = type(value)
    if issubclass(kind, dict):
        values: Iterable[object] = dict.values(value)
        return values
    for base in _COLLECTION_TYPES:
        if issubclass(kind, base):
            members: Iterable[object] = base.__iter__(value)
            return members
    if kind is SimpleNamespace:
        return _members(vars(value))
    return (getattr(value, name, None) for name in getattr(kind, "__dataclass_fields__", ()))


def _figure_of(value: Any) -> Any:
    return value.get_figure(root=True) if is_artist(value) else None


def _has_room() -> bool:
    if len(runs.current.images) < IMAGES_MAX:
        return True
    runs.current.warn_once(f"The reply has only the first {IMAGES_MAX} images. Save the others to files, or show them in another run.")
    return False


def _show_figure(figure: Any) -> None:
    if _has_room():
        output = BytesIO()
        figure.savefig(output, format="png", bbox_inches="tight")
        if output.getvalue() not in runs.current.images:
            runs.current.images.append(output.getvalue())


def _show_open_figures() -> None:
    for _, manager in sorted(_open_figures.items()):
        figure = manager.canvas.figure
        is_shown = not figure.stale and getattr(manager, "_has_been_shown", False)
        # The first child is the background. `plt.clf()` leaves a figure that has nothing else.
        if len(figure.get_children()) == 1:
            # Jupyter prints this too. It reveals a `plt.figure(figsize=…)` that the next call has not used.
            if is_inline:
                print(repr(figure))
        elif not is_shown:
            _show_figure(figure)
            manager._has_been_shown = True
            figure.stale = False
            # Drawing clears `stale` too, so a change before the code's own `draw` must be noticed when it happens.
            figure.canvas.mpl_connect("draw_event", lambda _event, manager=manager: setattr(manager, "_has_been_shown", False))


def _close_figures() -> None:
    if _open_figures:
        sys.modules["matplotlib.pyplot"].close("all")


def _stack(images: list[bytes]) -> Any:
    from PIL import Image

    parts = [Image.open(BytesIO(image)).convert("RGBA") for image in images]
    sheet = Image.new("RGB", (max(part.width for part in parts), sum(part.height for part in parts)), "white")
    top = 0
    for part in parts:
        sheet.paste(part, (0, top), part)
        top += part.height
    return sheet


def _shrink(image: Any, bytes_max: int) -> bytes:
    original_size = image.size
    side_pixels = SIDE_PIXELS_MAX
    while True:
        image.thumbnail((side_pixels, side_pixels))
        output = BytesIO()
        image.save(output, format="png")
        if output.tell() <= bytes_max:
            if image.size != original_size:
                runs.current.warn_once(f"The picture was scaled down to {image.width} x {image.height} pixels to fit the result's limits.")
            return output.getvalue()
        side_pixels = int(max(image.size) * 0.9 * (bytes_max / output.tell()) ** 0.5)
        if side_pixels < SIDE_PIXELS_MIN:
            return output.getvalue()
