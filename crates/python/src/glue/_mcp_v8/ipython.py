"""A stand-in for `IPython.display`. Images join the run's figures, and everything else is shown as text."""

import json
import os
import sys
from base64 import b64decode
from pathlib import Path
from types import ModuleType
from typing import Any

from .entry import display

TEXT_CLASSES = ("Code", "HTML", "Javascript", "Latex", "Markdown", "Math", "Pretty", "SVG")
LINK_CLASSES = ("Audio", "FileLink", "FileLinks", "IFrame", "Video", "YouTubeVideo")


class DisplayObject:
    def __init__(self, data: Any = None, url: str | None = None, filename: str | None = None, *_args: object, **_options: object) -> None:
        if isinstance(data, os.PathLike) or (isinstance(data, str) and os.path.isfile(data)):
            filename = os.fspath(data)
        self.data = data if filename is None else Path(filename).read_bytes()
        self.url = url
        self.filename = filename

    def __repr__(self) -> str:
        return self.data.decode(errors="replace") if isinstance(self.data, bytes) else str(self.url or self.data)


class JSON(DisplayObject):
    def __repr__(self) -> str:
        return json.dumps(self.data, indent=2, default=str) if isinstance(self.data, dict | list) else super().__repr__()


class Image(DisplayObject):
    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        if isinstance(self.data, str) and self.data.startswith(("http://", "https://")):
            self.url = self.data
        elif isinstance(self.data, str):
            # Base64 has no dots, so this raises the error for a missing file.
            self.data = Path(self.data).read_bytes() if "." in self.data else b64decode(self.data)

    def _repr_png_(self) -> object:
        return self.data

    def __repr__(self) -> str:
        return f"<Image {self.filename or self.url or 'data'}>"


class Link:
    def __init__(self, *args: object, **options: object) -> None:
        self.target = next((value for value in (*args, *options.values()) if isinstance(value, str | os.PathLike)), "data")

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.target}>"


def _ignore(*_args: object, **_options: object) -> None:
    pass


def fill(package: ModuleType) -> None:
    module = ModuleType("IPython.display")
    vars(module).update(
        {name: type(name, (DisplayObject,), {}) for name in TEXT_CLASSES}
        | {name: type(name, (Link,), {}) for name in LINK_CLASSES}
        | {f"display_{kind}": display for kind in ("html", "jpeg", "json", "latex", "markdown", "png", "pretty", "svg")},
        DisplayObject=DisplayObject,
        Image=Image,
        JSON=JSON,
        display=display,
        update_display=display,
        clear_output=_ignore,
        set_matplotlib_formats=_ignore,
    )
    core = ModuleType("IPython.core")
    vars(core).update(display=module, __path__=[])
    # Libraries that find IPython imported ask for its shell and its version.
    vars(package).update(display=module, core=core, get_ipython=_ignore, version_info=(9, 0, 0, ""), __version__="9.0.0")
    sys.modules.update({"IPython.display": module, "IPython.core": core, "IPython.core.display": module})
