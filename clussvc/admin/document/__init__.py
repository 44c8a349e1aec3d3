"""Export and apply: the whole configuration as one document, and the changes that make a cluster match a document.

A document consists of plain values and is meant for a file that people edit. Applying it sets what it specifies.
Everything else stays unchanged, or is removed if the caller requests ``prune``. None means the default for a common
property, and absence for a private property.

This is the declarative configuration behind ``cluster /export`` and ``/apply``. Comparing a document with the cluster
shows configuration drift.
"""

from clussvc.admin.document.export import document_of, with_aliases, with_secrets
from clussvc.admin.document.layout import BadDocument, checked
from clussvc.admin.document.planner import changes_to

__all__ = ["BadDocument", "changes_to", "checked", "document_of", "with_aliases", "with_secrets"]
