"""NLB packet filter: one C core (``core/nlb_filter.h``), compiled for the kernel (XDP) and for the extension module.

``binding.py`` is the Python interface. ``xdp.c`` runs in the kernel, ``attach.c`` loads and attaches it, and
``native.c`` makes the same decisions in user space.
"""
