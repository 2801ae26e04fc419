#!/bin/bash
# Creates one small project for each layout in the working directory. In each, `bash test.sh` prints a word that comes
# from the sources by way of the installed environment.
set -eu
root=$PWD

put() {
  mkdir -p "$(dirname "$1")"
  printf '%b\n' "$2" >"$1"
}

begin() {
  put "$root/$1/.gitignore" "$2"
  put "$root/$1/test.sh" "$3"
  cd "$root/$1"
}

# An editable install, whose files hold the project's absolute path $2.
install_python() {
  /usr/bin/python3 -m venv --without-pip "$2/$1"
  put src/shop/__init__.py 'from . import _version\nword = "old"'
  put src/shop/_version.py ''
  put "$(echo "$1"/lib/*/site-packages)/shop.pth" "$2/src"
  put "$(echo "$1"/lib/*/site-packages)/show/__init__.py" 'show = print'
  put "$1/bin/check" "#!$2/$1/bin/python\nimport shop, show\nshow.show(shop.word)"
  chmod +x "$1/bin/check"
}

begin pip 'venv\n_version.py\n__pycache__\n.env\n*.log' '. venv/bin/activate && check'
install_python venv "$(pwd -P)"
put .env 'TOKEN=private'
put left.log ''

# An environment from uv ignores itself.
begin uv '_version.py\n__pycache__' '.venv/bin/check'
install_python .venv "$PWD"
put .venv/.gitignore '*'

begin large 'env\n_version.py\n__pycache__' 'env/bin/check'
install_python env "$(pwd -P)"
truncate -s 2M "$(echo env/lib/*/site-packages)/show/weights"

begin npm node_modules "node -p 'require(\"./app\")'"
put src/index.js 'module.exports = "old";'
put app/index.js 'module.exports = require("@shop/core");'
mkdir -p node_modules/@shop
ln -s ../../src node_modules/@shop/core

begin pnpm node_modules "node -p 'require(\"./app\")'"
put src/index.js 'module.exports = "old";'
put app/index.js 'module.exports = require("plugin");'
put node_modules/.pnpm/plugin@1/node_modules/plugin/index.js 'module.exports = require("core");'
ln -s "$(pwd -P)/src" tracked-link
ln -s "$PWD/tracked-link" node_modules/.pnpm/plugin@1/node_modules/core
mkdir app/node_modules
ln -s ../../node_modules/.pnpm/plugin@1/node_modules/plugin app/node_modules/plugin

# The copied binary is out of date by less than a second, and the build needs an empty directory.
begin c build 'if [ src/main.c -nt build/main ]; then gcc src/main.c -o empty/main && mv empty/main build; fi; build/main'
put src/main.c 'int puts(const char *); int main(void) { puts("old"); }'
put build/main 'stale'
mkdir empty
touch -d @1700000000.2 build/main
touch -d @1700000000.7 src/main.c
