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
    - navigation.tabs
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
      - getting-started/quickstart.md
      - getting-started/your-application.md
      - getting-started/installation.md
      - getting-started/lab.md
      - getting-started/from-pacemaker.md
      - getting-started/pacemaker-takeover.md
      - getting-started/from-keepalived.md
      - getting-started/from-patroni.md
      - getting-started/from-windows.md
  - Concepts:
      - concepts/overview.md
      - concepts/quorum-and-split-brain.md
      - concepts/status-and-health.md
      - concepts/suspension.md
      - concepts/comparison.md
  - How-to guides:
      - PostgreSQL:
          - how-to/postgresql-replication.md
          - how-to/postgresql-shared-disk.md
          - postgresql/backups.md
          - postgresql/durability.md
          - postgresql/monitoring.md
          - postgresql/slots.md
          - postgresql/pgbouncer.md
          - postgresql/tls.md
          - postgresql/adoption.md
          - postgresql/standby-cluster.md
          - postgresql/upgrades.md
      - Services:
          - how-to/file-server.md
          - how-to/active-directory.md
          - how-to/windows-clients.md
          - how-to/samba-settings.md
          - how-to/nfs.md
          - how-to/import-file-server.md
          - how-to/mariadb.md
          - how-to/other-servers.md
          - how-to/virtual-machines.md
          - how-to/distributed-transactions.md
          - how-to/load-balancing.md
      - Groups and resources:
          - how-to/parallel-groups.md
          - how-to/ocf-agents.md
          - how-to/group-dependencies.md
          - how-to/capacity.md
          - how-to/applications.md
          - how-to/health-checks.md
          - how-to/existing-services.md
          - how-to/shared-disks.md
          - how-to/multipath.md
          - how-to/mirrored-disk.md
          - how-to/dns-names.md
          - how-to/multi-subnet.md
          - how-to/checkpoints.md
          - how-to/failback.md
      - The cluster:
          - how-to/quorum.md
          - how-to/witness.md
          - how-to/two-machines.md
          - how-to/two-sites.md
          - how-to/fencing.md
          - how-to/networks.md
          - how-to/physical-networks.md
          - how-to/reset-connections.md
          - how-to/probe-port.md
          - how-to/bgp.md
          - how-to/clouds.md
          - how-to/timing-profiles.md
          - how-to/ansible.md
  - Operations and troubleshooting:
      - operations/troubleshooting.md
      - operations/faq.md
      - operations/web-console.md
      - operations/monitoring.md
      - operations/explain-and-simulate.md
      - operations/logs.md
      - operations/moving-groups.md
      - operations/maintenance.md
      - operations/patching.md
      - operations/operations.md
      - operations/planned-stops.md
      - operations/adding-and-removing-nodes.md
      - operations/rolling-upgrade.md
      - operations/changing-properties.md
      - operations/configuration-as-code.md
      - operations/deployments.md
      - operations/remote-administration.md
      - operations/http-api.md
      - operations/security.md
      - operations/secrets.md
      - operations/backup-and-restore.md
      - operations/postgresql-restore.md
      - operations/quorum-disk-replacement.md
      - operations/disaster-recovery.md
      - operations/uninstall.md
  - Reference:
      - reference/commands.md
      - man/cluster.1.md
      - man/nlb.1.md
      - man/clussvc.8.md
      - reference/resource-types.md
      - reference/writing-resources.md
      - Plug-ins:
          - plugins/index.md
          - plugins/declarations.md
          - plugins/commands.md
          - plugins/templates.md
          - plugins/checks.md
          - plugins/replication.md
          - plugins/testing.md
      - reference/health-checks.md
      - reference/problems.md
      - reference/api.md
      - reference/http-api.md
      - reference/pacemaker-import.md
      - reference/limits.md
      - reference/platforms.md
      - reference/host-checks.md
      - reference/aliases.md
      - reference/glossary.md
      - releases.md
      - performance.md
  - Internals:
      - architecture.md
      - safety.md
      - internals-glossary.md
      - Design decisions:
          - decisions/README.md
          - decisions/declaring-a-node-down.md
          - decisions/admission.md
          - decisions/suspension.md
          - decisions/reconnecting.md
          - decisions/voters.md
          - decisions/restarted-service.md
          - decisions/last-wills.md
          - decisions/unhealthy-nodes.md
          - decisions/partial-faults.md
          - decisions/slow-and-full-disks.md
          - decisions/fencing.md
          - decisions/fencing-tie-breaker.md
          - decisions/timing-profiles.md
          - decisions/adaptive-timing.md
          - decisions/log-and-database.md
          - decisions/pysyncobj.md
          - decisions/quorum-disk.md
          - decisions/quorum-types.md
          - decisions/tie-breakers.md
          - decisions/non-voting-nodes.md
          - decisions/change-of-quorum.md
          - decisions/forced-quorum.md
          - decisions/reverted-nodes.md
          - decisions/evicted-nodes.md
          - decisions/failback.md
          - decisions/resource-types.md
          - decisions/checkpoints.md
          - decisions/parallel-groups.md
          - decisions/group-dependencies.md
          - decisions/primary-election.md
          - decisions/mariadb.md
          - decisions/wal-archive.md
          - decisions/live-migration.md
          - decisions/probes.md
          - decisions/shared-disks.md
          - decisions/multipath.md
          - decisions/mirrored-disk.md
          - decisions/domain-membership.md
          - decisions/checking-changes.md
          - decisions/program-checks.md
          - decisions/networks.md
          - decisions/secure-dns-updates.md
          - decisions/cloud-providers.md
          - decisions/load-balancing-host.md
          - decisions/load-balancing-convergence.md
          - decisions/packet-filter.md
          - decisions/restart-in-place.md
          - decisions/operations.md
          - decisions/patching.md
          - decisions/resource-logs.md
          - decisions/deployments.md
          - decisions/keys.md
          - decisions/clocks.md
          - decisions/releasing.md
          - decisions/heartbeats.md
          - decisions/short-heartbeats.md
          - decisions/secrets.md
          - decisions/packages.md
          - decisions/typed-api.md
          - decisions/messages.md
          - decisions/console.md
          - decisions/http-api.md
          - decisions/diagnostics.md
          - decisions/netlink.md
          - decisions/reset-connections.md
          - decisions/nfs-port-mapper.md
          - decisions/libraries.md
