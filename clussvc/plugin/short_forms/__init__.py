"""The short forms of a file that belong to no single package; see :mod:`clussvc.admin.document.short_forms`."""
