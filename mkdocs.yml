# The documentation site. Run "zensical serve" to read it, or "zensical build" to write it to build/site.
site_name: clussvc
site_description: High-availability failover clustering for Linux
site_dir: build/site
strict: true

theme:
  font: false # The site loads nothing from the network.
  icon:
    logo: material/server-network
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
  features:
    - content.code.copy
    - navigation.footer
    - navigation.top
    - search.highlight

extra_css:
  - site.css

plugins:
  - search:
      # Also split at slashes, colons and the like, so that "moveto" finds "/moveto:NODE2".
      separator: '[\s\-,:;!=\[\]()"/|]+|\.(?!\d)'

markdown_extensions:
  - tables
  - toc:
      permalink: true
      toc_depth: 3
  - pymdownx.highlight
  - pymdownx.superfences

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - Home: index.md
  - Getting started:
      - getting-started/installation.md
      - getting-started/quickstart.md
      - getting-started/your-application.md
      - getting-started/packaged-application.md
      - getting-started/lab.md
      - getting-started/production-checklist.md
  - Concepts:
      - concepts/overview.md
      - concepts/quorum-and-split-brain.md
      - concepts/comparison.md
  - Guarantees:
      - safety.md
      - performance.md
  - How-to guides:
      - The cluster:
          - how-to/quorum.md
          - how-to/fencing.md
          - how-to/timing-profiles.md
          - how-to/networks.md
          - how-to/two-sites.md
          - how-to/clouds.md
      - Services:
          - how-to/applications.md
          - how-to/django.md
          - how-to/existing-services.md
          - how-to/load-balancing.md
          - how-to/placement.md
          - how-to/mariadb.md
          - how-to/other-servers.md
      - Disks and file servers:
          - how-to/volumes.md
          - how-to/shared-disks.md
          - how-to/copied-files.md
          - how-to/file-server.md
          - how-to/active-directory.md
          - how-to/nfs.md
  - PostgreSQL:
      - postgresql/replication.md
      - postgresql/clients.md
      - postgresql/backups.md
      - postgresql/upgrades.md
      - postgresql/adoption.md
      - postgresql/shared-disk.md
  - Operations:
      - operations/troubleshooting.md
      - operations/monitoring.md
      - operations/web-console.md
      - operations/changes.md
      - operations/configuration-as-code.md
      - operations/deployments.md
      - operations/maintenance.md
      - operations/adding-and-removing-nodes.md
      - operations/rolling-upgrade.md
      - operations/security.md
      - operations/backup-and-restore.md
      - operations/disaster-recovery.md
  - Migration:
      - migration/from-pacemaker.md
      - migration/pacemaker-takeover.md
      - migration/from-keepalived.md
      - migration/from-patroni.md
      - migration/from-windows.md
  - Reference:
      - reference/limits.md
      - reference/commands.md
      - reference/configuration-file.md
      - reference/resource-types.md
      - reference/properties.md
      - reference/problems.md
      - reference/errors.md
      - reference/events.md
      - reference/metrics.md
      - reference/api.md
      - reference/http-api.md
      - reference/glossary.md
  - Man pages:
      - man/cluster.1.md
      - man/nlb.1.md
      - man/clussvc.8.md
  - Development:
      - development.md
      - architecture.md
      - Plug-ins:
          - plugins/writing-resources.md
          - plugins/index.md
          - plugins/declarations.md
          - plugins/checks.md
          - plugins/replication.md
          - plugins/commands.md
          - plugins/templates.md
          - plugins/testing.md
          - plugins/reference.md
      - Internals:
          - internals/glossary.md
          - internals/formats.md
      - Decisions:
          - decisions/README.md
          - decisions/membership.md
          - decisions/heartbeats.md
          - decisions/counters.md
          - decisions/timing-profiles.md
          - decisions/partial-faults.md
          - decisions/suspension.md
          - decisions/autonomous-groups.md
          - decisions/shutdown.md
          - decisions/waiting.md
          - decisions/fencing.md
          - decisions/replicated-log.md
          - decisions/tie-breakers.md
          - decisions/quorum-disk.md
          - decisions/change-of-quorum.md
          - decisions/migrations.md
          - decisions/facts.md
          - decisions/outages.md
          - decisions/alerts.md
          - decisions/groups.md
          - decisions/pacing.md
          - decisions/primary-election.md
          - decisions/databases.md
          - decisions/disks.md
          - decisions/network-services.md
          - decisions/load-balancing.md
          - decisions/packet-filter.md
          - decisions/operations.md
          - decisions/interfaces.md
          - decisions/resource-types.md
          - decisions/aborts.md
          - decisions/overload.md
          - decisions/guarded-paths.md
          - decisions/floors.md
