"""Makes the libraries that bring their own time zone rules use the node's, which time_zones.js has installed."""

import os
from pathlib import Path
from typing import IO, Any

DIRECTORY = "/usr/share/zoneinfo"


def patch_pytz(module: Any) -> None:
    original = module.open_resource

    def open_resource(name: str) -> IO[bytes]:
        path = Path(DIRECTORY, name.lstrip("/"))
        # Only pytz has the tables of countries.
        file: IO[bytes] = path.open("rb") if os.pardir not in path.parts and path.is_file() else original(name)
        return file

    version = Path(DIRECTORY, "+VERSION").read_text().strip()
    vars(module).update(open_resource=open_resource, OLSON_VERSION=version, OLSEN_VERSION=version)


def patch_dateutil(module: Any) -> None:
    """`dateutil.tz` reads the directory by itself. This is the copy in `dateutil.zoneinfo`."""
    original = module.get_zonefile_instance

    def get_zonefile_instance(new_instance: bool = False) -> object:
        instance = original(new_instance)
        if "is_current" not in vars(instance):
            instance.is_current = True
            for name in filter(lambda name: Path(DIRECTORY, name).is_file(), list(instance.zones)):
                with Path(DIRECTORY, name).open("rb") as file:
                    instance.zones[name] = module.tzfile(file, filename=name)
        return instance

    # The original stores its instance in an attribute of the function with this name.
    module.get_zonefile_instance = get_zonefile_instance
