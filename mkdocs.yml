# The manual as a web site.  scripts/manual builds it, and docs/contributing/manual.md explains how.
site_name: Holdfast
site_description: A distributed key-value store for configuration, service discovery and coordination
site_dir: build-manual
strict: true
use_directory_urls: false # links name files, so that the site works without a web server

# An entry with * stands for all pages of a folder that no other entry names (scripts/site/navigation.py).
# The pages reference/holdfast* and reference/openapi.md are generated, and source/ has the linked files from outside docs/.
nav:
  - Introduction: index.md
  - Tutorial: tutorial.md
  - Recipes:
      - recipes/*
  - Clients:
      - clients/*
      - The Python package: source/clients/python/README.md
      - The npm package: source/clients/javascript/README.md
  - Operations:
      - operations/*
      - operations/troubleshooting.md
  - Coming from etcd:
      - etcd/*
  - About:
      - about/*
      - Release notes: source/NEWS.md
  - Reference:
      - REST API: reference/holdfast-api.7.md
      - reference/openapi.md
      - Command line: reference/holdfast.1.md
      - Server: reference/holdfast-server.8.md
      - Configuration file: reference/holdfast.conf.5.md
      - Metrics and alerts: reference/holdfast-metrics.7.md
      - C library: reference/libholdfast.3.md
      - reference/*
  - Internals:
      - ARCHITECTURE.md
      - internals/*
  - Contributing:
      - source/HACKING.md
      - contributing/*

theme:
  name: material
  custom_dir: scripts/site/theme
  font: false # the theme would load its fonts from the network
  logo: source/src/api/console/icon.svg
  favicon: source/src/api/console/icon.svg
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: { icon: material/weather-night, name: Switch to dark colours }
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: { icon: material/weather-sunny, name: Switch to light colours }
extra_css:
  - assets/manual.css
extra:
  generator: false

plugins:
  - search:
      separator: '[\s\-/=,.:;?&(){}\[\]"]+'
hooks:
  - scripts/site/hooks.py
# With --serve, a change of these files rebuilds the site, like a change in docs/.
watch: [man, src/api/openapi.json, HACKING.md, NEWS, README.md]
