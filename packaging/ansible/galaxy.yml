namespace: clussvc
name: cluster
version: 0.6.0-dev0
readme: README.md
authors:
  - The clussvc project
description: Install, form, configure and upgrade clussvc failover clusters
tags: [linux, system, cluster, high_availability]
build_ignore: [ruff.toml, .ruff_cache]
