using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (services = [
  (name = "main", worker = (
    modules = [(name = "main", esModule = embed "bundle.mjs")],
    compatibilityDate = "2025-01-01",
    bindings = [(name = "URL", fromEnvironment = "URL")],
  )),
  (name = "internet", network = (allow = ["local"])),
]);
