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
      - concepts/status-and-health.md
      - concepts/data-and-crashes.md
      - concepts/suspension.md
      - concepts/comparison.md
  - Guarantees and design:
      - safety.md
      - performance.md
      - releases.md
      - architecture.md
  - Migration:
      - migration/from-pacemaker.md
      - migration/pacemaker-takeover.md
      - migration/from-keepalived.md
      - migration/from-patroni.md
      - migration/from-windows.md
  - How-to guides:
      - Applications:
          - how-to/applications.md
          - how-to/scheduled-tasks.md
          - how-to/django.md
          - how-to/existing-services.md
          - how-to/health-checks.md
          - how-to/checkpoints.md
          - how-to/synced-folders.md
          - how-to/load-balancing.md
          - how-to/other-servers.md
          - how-to/ocf-agents.md
          - how-to/virtual-machines.md
      - Placement:
          - how-to/failback.md
          - how-to/group-dependencies.md
          - how-to/parallel-groups.md
          - how-to/capacity.md
      - MariaDB and transactions:
          - how-to/mariadb.md
          - how-to/mariadb-backups.md
          - how-to/distributed-transactions.md
      - Disks and file servers:
          - how-to/shared-disks.md
          - how-to/mirrored-disk.md
          - how-to/volumes.md
          - how-to/file-server.md
          - how-to/windows-clients.md
          - how-to/active-directory.md
          - how-to/nfs.md
          - how-to/import-file-server.md
      - Quorum and fencing:
          - how-to/quorum.md
          - how-to/two-machines.md
          - how-to/witness.md
          - how-to/two-sites.md
          - how-to/fencing.md
          - how-to/timing-profiles.md
          - how-to/recovery-times.md
      - Networks and clouds:
          - how-to/networks.md
          - how-to/dns-names.md
          - how-to/multi-subnet.md
          - how-to/bgp.md
          - how-to/probe-port.md
          - how-to/reset-connections.md
          - how-to/clouds.md
  - PostgreSQL:
      - postgresql/replication.md
      - postgresql/shared-disk.md
      - postgresql/durability.md
      - postgresql/backups.md
      - postgresql/restore.md
      - postgresql/monitoring.md
      - postgresql/pgbouncer.md
      - postgresql/slots.md
      - postgresql/tls.md
      - postgresql/adoption.md
      - postgresql/standby-cluster.md
      - postgresql/upgrades.md
  - Operations:
      - Finding problems:
          - operations/troubleshooting.md
          - operations/logs.md
          - operations/monitoring.md
          - operations/web-console.md
      - Making changes:
          - operations/moving-groups.md
          - operations/changing-properties.md
          - operations/configuration-as-code.md
          - operations/deployments.md
          - operations/pipelines.md
          - operations/operations.md
          - operations/ansible.md
      - Maintaining nodes:
          - operations/maintenance.md
          - operations/patching.md
          - operations/adding-and-removing-nodes.md
          - operations/rolling-upgrade.md
      - Security:
          - operations/security.md
          - operations/remote-administration.md
          - operations/secrets.md
      - Recovery:
          - operations/backup-and-restore.md
          - operations/application-backups.md
          - operations/restore-tests.md
          - operations/disaster-recovery.md
          - operations/quorum-disk-replacement.md
  - Reference:
      - Evaluation:
          - reference/limits.md
          - reference/platforms.md
          - reference/testing-status.md
      - Commands and APIs:
          - reference/commands.md
          - reference/api.md
          - reference/http-api.md
      - Configuration:
          - reference/resource-types.md
          - reference/properties.md
          - reference/configuration-file.md
          - reference/short-forms.md
          - reference/aliases.md
          - reference/pacemaker-import.md
          - reference/glossary.md
      - Diagnostics:
          - reference/problems.md
          - reference/errors.md
          - reference/risks.md
          - reference/facts.md
          - reference/events.md
          - reference/metrics.md
          - reference/health-checks.md
          - reference/host-checks.md
          - reference/optional-duties.md
  - Man pages:
      - man/cluster.1.md
      - man/nlb.1.md
      - man/clussvc.8.md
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
