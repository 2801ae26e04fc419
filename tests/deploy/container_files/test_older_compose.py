"""Compose 2 and Debian's Compose 1.29 pass the same settings as the newest Compose, with every set of overlays."""

import json
import subprocess

from tests.harness.conda_fixtures import conda_program

from . import test_settings
from .compose import DEPLOYMENTS, config, file_options, resolve_in

# Compose 1 prints only YAML. Its package depends on the system's PyYAML.
YAML_TO_JSON = ("/usr/bin/python3", "-c", "import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin), sys.stdout)")


def expand_volume(volume: str) -> dict[str, str | bool]:
    """Converts Compose 1's short syntax to the long one."""
    source, target, mode = volume.split(":") if ":" in volume else ("", volume, "rw")
    return {"source": source, "target": target, "read_only": mode == "ro"}


class Compose2Tests(test_settings.SettingTests):
    deployments = tuple(DEPLOYMENTS)

    def resolve(self, files: tuple[str, ...], shell: dict[str, str] | None = None) -> dict[str, dict]:
        return resolve_in(self.clone, *file_options(*files), variables=shell, program=conda_program("docker-compose"))


class Compose1Tests(test_settings.SettingTests):
    deployments = tuple(DEPLOYMENTS)

    def resolve(self, files: tuple[str, ...], shell: dict[str, str] | None = None) -> dict[str, dict]:
        command = ["/usr/bin/docker-compose", "--profile=s3", *file_options(*files), "config"]
        text = config(*command, directory=self.clone, variables={"PATH": "/usr/bin", **(shell or {})})
        services = json.loads(subprocess.check_output(YAML_TO_JSON, input=text, text=True))["services"]
        for service in services.values():
            service["volumes"] = [expand_volume(volume) for volume in service.get("volumes", [])]
        return services
