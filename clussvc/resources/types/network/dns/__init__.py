"""Dynamic DNS for Network Names. Import the modules only when a name is published, because dnspython loads slowly."""
