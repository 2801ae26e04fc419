# build.py appends `nav` and `site_url`.
site_name: mcp-v8
site_description: The manual of mcp-v8, which runs JavaScript, TypeScript and Python for AI agents
docs_dir: source
site_dir: html
extra_css: [manual.css]
theme:
  # System fonts, so that a reader's browser contacts no other host.
  font: false
  features: [content.code.copy, navigation.footer, navigation.path, navigation.top, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: { icon: lucide/sun, name: Switch to dark mode }
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: { icon: lucide/moon, name: Switch to light mode }
# Only the syntax that GitHub also renders.
markdown_extensions:
  - tables
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      toc_depth: 3
      # The anchors that GitHub and `mcp-v8 docs` give to headings.
      slugify: !!python/object/apply:pymdownx.slugs.slugify { kwds: { case: lower } }
