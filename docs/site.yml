# Zensical's settings for `make docs`. dts_tools/manual/site.py adds the navigation from index.md, and writes the result
# to build/docs/mkdocs.yml. Paths are relative to that file.
site_name: dts
site_description: A distributed task scheduler in Python, and a place to learn how one is built
docs_dir: source
site_dir: site
# docs/runbooks.md#noleader becomes docs/runbooks.html#noleader.
use_directory_urls: false

validation:
  invalid_links: true
  invalid_link_anchors: true

extra_css: [site.css]

theme:
  # A copy of docs/theme.
  custom_dir: theme
  # No fonts from another host.
  font: false
  features: [content.code.copy, navigation.footer, navigation.tabs, search.highlight]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: lucide/sun, name: Switch to dark mode}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: lucide/moon, name: Switch to light mode}

# Only what GitHub renders too.
markdown_extensions:
  - sane_lists
  - tables
  - toc:
      permalink: true
      # The anchors of GitHub and `dts docs`, also for Chinese headings.
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
  - pymdownx.highlight:
      line_spans: line
      linenums_style: pymdownx-inline
  - pymdownx.superfences:
      custom_fences:
        - {name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format }

plugins:
  - search:
      # The default separators. Chinese has no spaces, so each of its characters is a word of its own.
      separator: '[\s\-_,:!=\[\]()\\"`/]+|\.(?!\d)|[\u3000-\u303f\uff00-\uffef]+|(?<=[\u4e00-\u9fff])|(?=[\u4e00-\u9fff])'
  - mkdocstrings:
      handlers:
        python:
          paths: [../..]
          options:
            filters: ["!^_"]
            heading_level: 3
            inherited_members: true
            members_order: source
            merge_init_into_class: true
            separate_signature: true
            show_if_no_docstring: true
            show_labels: false
            show_root_full_path: false
            show_root_heading: true
            show_signature_annotations: true
            show_source: false
