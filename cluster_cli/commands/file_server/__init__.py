"""``cluster fileserver``: File Servers in Active Directory."""
