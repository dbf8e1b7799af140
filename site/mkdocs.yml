# Used by site/render, which fills docs_dir.  hooks.py supplies the navigation, and
# adapts site_name and site_dir to each manual.
site_name: mgrepl
site_description: Synchronous multi-master replication for PostgreSQL
docs_dir: ../build/site-pages
site_dir: ../build/site
use_directory_urls: false
hooks: [hooks.py]
extra_css: [site/manual.css]

theme:
  name: material
  font: false  # It would be loaded from another host.

plugins:
  - search:
      separator: '[\s\-.(),]+'  # "shard_table" finds "mgrepl.shard_table()".

markdown_extensions:
  - sane_lists
  - pymdownx.superfences
  - pymdownx.highlight:
      use_pygments: false
  - toc:
      permalink: true
