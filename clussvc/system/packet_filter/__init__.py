"""NLB packet filter: one C core (``core/nlb_filter.h``), compiled for the kernel and for the extension module.

``binding.py`` is the Python interface. ``hooks.c`` runs in the kernel, ``attach.c`` loads and attaches it, and
``native.c`` makes the same decisions in user space.

The flow table is a set-associative array without locks. The kernel's LRU map would be most of the cost of a new
connection. Two CPUs can mix two flows in one entry, so 21 further bits of the hash must match. A race can still lose an
entry, whose bucket then decides.
"""
