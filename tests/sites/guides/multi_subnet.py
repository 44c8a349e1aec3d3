"""The guide to multi-subnet clusters. The router is also the DNS server."""

from tests.guides.catalog import Guide, new_lab, run
from tests.lab.dns_server import SECRET

_KEY = f'key cluster {{ algorithm hmac-sha256; secret "{SECRET}"; }};'
_POLICY = "update-policy { grant cluster zonesub A AAAA TXT; };"
_ZONE = f'zone "example.com" {{ type primary; file "/var/lib/bind/example.com.db"; {_POLICY} }};'

GUIDES = (
    Guide(
        page="how-to/two-sites.md#multi-subnet-clusters",
        needs=("named", "dig", "curl", "psql", "/usr/lib/postgresql", "/usr/bin/python3"),
        setup=new_lab("--sites 2,1 --cluster loopback")
        + run("router", "sh $FILES/dns-server", f"echo '{_KEY} {_ZONE}' >/etc/bind/named.conf.local")
        + run("router", "named -n 1 -u bind")
        + run("client wait expect=admin", "dig +short +time=1 @10.77.0.1 example.com SOA"),
        substitutions={"cluster:SECRET": f"cluster:{SECRET}"},
    ),
)
