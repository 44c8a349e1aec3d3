"""The Linux-style commands, such as ``cluster group move WEB NODE2``.

click parses them (:mod:`.program`, :mod:`.parser`). They run the same operations as the cluster.exe syntax
(:mod:`cluster_cli.commands`), and differ from it in output, units, errors and exit codes.
"""
