"""The properties of objects: their declarations, and how their values are converted, read and changed.

Short commands and completion import the declarations (:mod:`.common`, :mod:`.settings`), so those import no object of
the configuration and define no dataclass.
"""
