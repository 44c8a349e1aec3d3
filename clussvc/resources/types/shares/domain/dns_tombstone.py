"""Deletes what Active Directory keeps of a DNS name after its last record was removed.

    dns_tombstone.py SMB_CONF CONTROLLER USER DOMAIN NAME...

The tombstone still belongs to the account that registered the name, and keeps a new account from using it. ``net``
cannot delete it, so this script runs in the system's Python, which has Samba's bindings. It reads the password from
standard input.
"""

from __future__ import annotations

import importlib
import sys


def main(settings: str, controller: str, user: str, domain: str, *names: str) -> None:
    """Delete each name's object if it is a tombstone. An object that has records is left alone."""
    param, credentials, samdb = (importlib.import_module(f"samba.{each}") for each in ("param", "credentials", "samdb"))
    parameters, login = param.LoadParm(), credentials.Credentials()
    parameters.load(settings)
    login.guess(parameters)
    login.parse_string(user)
    login.set_password(sys.stdin.readline().removesuffix("\n"))
    directory = samdb.SamDB(url=f"ldap://{controller}", credentials=login, lp=parameters)
    zone = f"DC={domain},CN=MicrosoftDNS,DC=DomainDnsZones,{directory.domain_dn()}"
    any_name = "".join(f"(name={each})" for each in names)
    for found in directory.search(zone, expression=f"(&(|{any_name})(dNSTombstoned=TRUE))", attrs=[]):
        if str(found.dn.parent()).lower() == zone.lower():
            directory.delete(found.dn)


if __name__ == "__main__":
    main(*sys.argv[1:])
