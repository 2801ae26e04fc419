"""Does once, in the template, the work that every session would otherwise repeat and store."""

import asyncio
import gc
import os
import sys
from contextlib import redirect_stderr, redirect_stdout
from importlib import import_module
from io import StringIO

from _mcp_v8_core import locate

from . import cells, figures, immortality, packages, preloaded, randomness, runs, sample_cells, texts, tracebacks, tuning, values

# The standard library comes as source code, so each import has to compile it.
STANDARD_MODULES = (
    *("csv", "datetime", "decimal", "fractions", "hashlib", "pickle", "pprint", "statistics", "unicodedata", "urllib.parse", "uuid"),
    *("_strptime", "encodings.cp1252", "encodings.latin_1", "encodings.utf_8_sig"),
)
# The submodules that the second template imports.
PRELOADED_MODULES = {
    "scipy": "cluster.hierarchy constants fft integrate interpolate linalg ndimage optimize signal sparse.csgraph spatial stats",
    "sklearn": (
        "cluster compose datasets decomposition ensemble feature_extraction.text feature_selection impute inspection linear_model "
        "manifold metrics mixture model_selection naive_bayes neighbors pipeline preprocessing svm tree"
    ),
}
RESULT_BYTES_MAX = 2**20
# CPython specializes an instruction after a few executions. V8 optimizes a C function only after much more work.
VARIED_ROUNDS = 4
COMMON_ROUNDS_EACH = 8
SAMPLE_ROWS = 1000


async def warm_up() -> None:
    packages.may_download = False
    index = packages.available()
    listed = [package for package in index.values() if package["isListed"]]
    for package in listed:
        packages.require(package["name"], index)
    with redirect_stdout(StringIO()), redirect_stderr(StringIO()):
        for name in STANDARD_MODULES:
            import_module(name)
        for package in listed:
            _import_package(package)
        for name, exercise in ("numpy", _exercise_numpy), ("pandas", _exercise_pandas), ("matplotlib", _exercise_matplotlib):
            if name in sys.modules:
                exercise()
        tuning.exercise_interpreter()
        await _exercise_glue()
    _finish()


def preload() -> None:
    """Imports the packages that the node offers on demand, which are those of PRELOADED_MODULES, and hides them again."""
    environment = dict(os.environ)
    added = {package["name"]: package for package in packages.download(requirements=sorted(packages.on_demand().values()))}
    packages.may_download = False
    with redirect_stdout(StringIO()), redirect_stderr(StringIO()):
        # This order puts each package after its dependencies.
        for package in [added[name] for name in packages.installed if name in added]:
            dependencies = [added[name] for name in map(packages.normalize, package["depends"]) if name in added]
            for name in _top_level_modules(package):
                with preloaded.recording(name, package["path"], [module for other in dependencies for module in _top_level_modules(other)]):
                    import_module(name)
                    for submodule in PRELOADED_MODULES.get(name, "").split():
                        import_module(f"{name}.{submodule}")
                    _run_cells(sample_cells.PRELOADED.get(name, ""), {})
    preloaded.hide({package["path"]: packages.installed.pop(name) for name, package in added.items()})
    for name in added:
        del packages.versions[name]
    os.environ.clear()
    os.environ.update(environment)
    _finish()


def _top_level_modules(package: packages.Package) -> list[str]:
    present = {entry.removesuffix(".py") for entry in packages.installed[package["name"]]}
    return sorted(present.intersection(package["imports"]))


def _finish() -> None:
    packages.may_download = True
    randomness.forget_seeds()
    cells.forget_all()
    vars(sys.modules["__main__"]).pop("_mcp_v8", None)
    gc.collect()
    immortality.immortalize_heap()
    tuning.fill_heap_gaps()
    # A collection writes to every object that it visits, which would copy the template's pages into each session.
    gc.freeze()


def _import_package(package: packages.Package) -> None:
    # A lock file's names can be wrong, and a wheel's directories can include tests and examples.
    present = [entry.removesuffix(".py") for entry in packages.installed[package["name"]]]
    declared = [name for name in package["imports"] if name.partition(".")[0] in {entry.partition(".")[0] for entry in present}]
    for name in declared or filter(str.isidentifier, present):
        try:
            import_module(name)
        except (Exception, SystemExit) as error:
            # The other packages remain usable, and a run that imports this one gets the full error.
            runs.current.warn_once(f"The module {name} of the package {package['name']} could not be imported: {error}")


def _render(*results: object) -> None:
    for result in results:
        texts.describe(result, RESULT_BYTES_MAX)
        values.result_json(result, RESULT_BYTES_MAX, [])


def _run_cells(lines: str, namespace: dict[str, object]) -> None:
    for source in filter(None, lines.splitlines()):
        for code in filter(None, cells.compile_cell(source)):
            _render(eval(code, namespace))


async def _exercise_glue() -> None:
    _render({"list": [1, 2.5, "text", None, True], "set": {1}})
    await asyncio.gather(asyncio.sleep(0), asyncio.sleep(0))
    # At a deadline, there is no time to compile this function.
    locate()
    cell = cells.next_name
    try:
        await cells.evaluate_async(*cells.compile_cell("value = 1\nvalue + missing"), {})
    except NameError as error:
        tracebacks.describe(error, cell, is_compiled=True)


def _exercise_numpy() -> None:
    import numpy as np

    matrix = np.random.default_rng(0).normal(size=(4, 4)) + np.random.rand(4, 4)
    _render(matrix @ matrix, matrix.mean(), np.sort(matrix).std(axis=0), np.percentile(matrix, 50), np.unique(np.arange(4)))
    # V8 optimizes the loops of overflows.js.
    numbers = np.arange(1000)
    indexes = numbers.astype(np.int64)
    for _ in range(1000):
        (numbers**2 - numbers * numbers + 1)[indexes] @ numbers


def _exercise_pandas() -> None:
    import pandas as pd

    frame = pd.read_csv(StringIO("day,city,count,price\n2024-01-01,a,1,1.5\n2024-02-01,b,2,\n2024-02-02,a,3,2.5\n"))
    frame["day"] = pd.to_datetime(frame["day"])
    frame["city"] = frame["city"].str.strip().str.upper()
    _render(
        frame.describe(),
        frame.dtypes,
        frame[frame["count"] > 1].fillna(0).sort_values("price").drop_duplicates().head(),
        frame.groupby("city")["count"].sum(),
        frame.groupby("count").agg({"price": ["sum", "mean"]}).reset_index(),
        frame.merge(pd.DataFrame({"city": ["A"], "size": [1]}), on="city"),
        frame.pivot_table(index="city", columns=frame["day"].dt.month, values="price"),
        frame.set_index("day")["count"].resample("MS").sum(),
        pd.concat([frame, frame])["city"].value_counts(),
        [frame.to_csv(), frame.to_dict("records"), frame.to_json(date_format="iso")],
    )
    namespace: dict[str, object] = {"__name__": "__main__", "size": SAMPLE_ROWS}
    _run_cells((sample_cells.COMMON * COMMON_ROUNDS_EACH + sample_cells.VARIED) * VARIED_ROUNDS, namespace)
    if "openpyxl" in sys.modules:
        import_module("pandas.io.formats.excel")
    if "matplotlib" in sys.modules:
        import_module("pandas.plotting._matplotlib")


def _exercise_matplotlib() -> None:
    import matplotlib.pyplot as plt

    _, axes = plt.subplots()
    axes.plot([0, 1], [1, 2], label="line")
    axes.bar([0, 1], [1, 2])
    axes.scatter([0, 1], [2, 1])
    axes.set_title("Title")
    axes.legend()
    plt.show()
    figures.discard()
