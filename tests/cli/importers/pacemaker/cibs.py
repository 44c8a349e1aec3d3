"""Builders of CIB XML."""

from __future__ import annotations


def values(tag="meta_attributes", **given):
    pairs = "".join(f'<nvpair name="{name.replace("_", "-")}" value="{text}"/>' for name, text in given.items())
    return f"<{tag}>{pairs}</{tag}>"


def agent(name, inside="", kind="Dummy"):
    return f'<primitive id="{name}" class="ocf" provider="heartbeat" type="{kind}">{inside}</primitive>'


def members(*names, **given):
    how = " ".join(f'{name}="{text}"' for name, text in given.items())
    return f"<resource_set {how}>" + "".join(f'<resource_ref id="{name}"/>' for name in names) + "</resource_set>"


def cib(resources, constraints="", more=""):
    nodes = "".join(f'<node id="{number}" uname="NODE{number}"/>' for number in (1, 2, 3))
    inside = f"<nodes>{nodes}</nodes><resources>{resources}</resources><constraints>{constraints}</constraints>"
    return f"<cib><configuration>{inside}{more}</configuration></cib>"


def tag(kind, inside="", /, **given):
    attributes = " ".join(f'{name.replace("_", "-")}="{text}"' for name, text in given.items())
    return f"<{kind} {attributes}>{inside}</{kind}>"


def clone(name, **meta):
    return tag("clone", agent(name) + values(**meta), id=f"{name}-clone")


def colocation(dependent, provider, score="INFINITY", **given):
    return tag("rsc_colocation", id=f"{dependent}-{provider}", rsc=dependent, with_rsc=provider, score=score, **given)


def order(first, then, **given):
    return tag("rsc_order", id=f"{first}-then-{then}", first=first, then=then, **given)


def location(name, node, score="-INFINITY"):
    return tag("rsc_location", id=f"{name}-on-{node}", rsc=name, node=f"NODE{node}", score=score)


def rule(name, *tests, score="-INFINITY", **given):
    """Return a location rule with tests such as ``pingd lte 0``."""
    fields = (dict(zip(("attribute", "operation", "value"), each.split(), strict=False)) for each in tests)
    return tag(
        "rsc_location",
        tag("rule", "".join(tag("expression", **each) for each in fields), score=score, **given),
        rsc=name,
    )


def operations(**given):
    return tag("operations", tag("op", **given))


def properties(**given):
    return tag("crm_config", values("cluster_property_set", **given))


def with_node(text, number, inside):
    return text.replace(f'uname="NODE{number}"/>', f'uname="NODE{number}">{inside}</node>')


ABC = agent("a") + agent("b") + agent("c")
TOGETHER = f'<rsc_colocation id="all" score="INFINITY">{members("a", "b", "c")}</rsc_colocation>'
WEB = f'<group id="web">{agent("ip")}<primitive id="server" class="systemd" type="nginx"/></group>'
MIRRORED = cib(
    f'{WEB}<clone id="mirror">{agent("disk", kind="Stateful")}{values(promotable="true", clone_max=2)}</clone>',
    """<rsc_order id="o" first="mirror" first-action="promote" then="web" then-action="start"/>
    <rsc_colocation id="c" rsc="web" with-rsc="mirror" with-rsc-role="Master" score="INFINITY"/>
    <rsc_location id="l1" rsc="mirror" node="NODE3" score="-INFINITY"/>
    <rsc_location id="l2" rsc="mirror" role="Promoted" node="NODE2" score="50"/>
    <rsc_location id="l3" rsc="ip" node="NODE1" score="20"/>""",
)
