"""The rules for resources that ``apply`` checks: types, values, dependencies and disks."""
