"""Input validation for site names: a mistyped site would silently change where groups run and which side wins a tie."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.messages import Message, Suggestion
from clussvc.model.objects.groups import Group
from clussvc.model.objects.nodes import Node
from clussvc.model.properties.changes import is_printable
from clussvc.model.properties.reading import kind_of
from clussvc.model.reports import Report, bad_property
from clussvc.model.sites import SITE, nodes_in_site, private_site_of, site_names, site_of
from clussvc.model.user_input.known_settings import PropertyOwner, SettingProblem
from clussvc.model.user_input.spelling import closest_name

SITE_LENGTH_MAX: Final = 64


def site_refusal(
    config: Config, changes: Iterable[tuple[PropertyOwner, PropertyOwner]], notes: list[str]
) -> Report | None:
    """Refuse a site name that is certainly wrong. Warnings go to ``notes``.

    ``changes`` are the objects before and after one request. Its nodes count with their new sites, in whatever order
    the request sets them.
    """
    changes = list(changes)
    moved = {
        new.id: new
        for old, new in changes
        if isinstance(old, Node) and isinstance(new, Node) and site_of(old) != site_of(new)
    }
    final = replace(config, nodes={**config.nodes, **moved}) if moved else config
    for before, after in changes:
        owner = f"{kind_of(after)} {after.name!r}"
        for problem in _problems(final, before, after):
            if problem.certain:
                return bad_property(owner, problem.name, problem.reason)
            notes.append(f"Property {problem.name} of {owner}: {problem.reason}.")
    return None


def _problems(config: Config, before: PropertyOwner, after: PropertyOwner) -> Iterator[SettingProblem]:
    if isinstance(before, Node) and isinstance(after, Node):
        yield from _node_problems(config, before, after)
    elif isinstance(before, Config | Group) and isinstance(after, Config | Group):
        site = after.preferred_site
        if site and site != before.preferred_site and not nodes_in_site(config, site):
            yield SettingProblem(name="PreferredSite", reason=_unknown_site(config, site))
    if not (isinstance(before, Group) and isinstance(after, Group)):
        return
    if before.site_failover != after.site_failover == "manual" and (after.parallel or not site_names(config)):
        why = "on a parallel group" if after.parallel else "until the nodes have the property Site"
        yield SettingProblem(name="SiteFailover", reason=f"it has no effect {why}", certain=False)


def _unknown_site(config: Config, site: str) -> str:
    known, problem = site_names(config), f"no node is in site {site[:SITE_LENGTH_MAX]!r}"
    if not known:
        return Message(
            "{problem}; first give the nodes their sites: {command}",
            problem=problem,
            command=Suggestion("node set", "NAME", "Site=SITE"),
        )
    meant = closest_name(site, known)
    return f"{problem}; the nearest is {meant}" if meant else f"{problem}; the sites are {', '.join(known)}"


def _node_problems(config: Config, before: Node, after: Node) -> Iterator[SettingProblem]:
    site, former, private = site_of(after), site_of(before), private_site_of(after)
    if after.site != before.site and (len(after.site) > SITE_LENGTH_MAX or not is_printable(after.site)):
        yield SettingProblem(name=SITE, reason=f"a site has at most {SITE_LENGTH_MAX} printable characters")
    if private and private != private_site_of(before) and private.casefold() != site.casefold():
        reason = f"the common property Site={site} takes precedence over the private one; change the common one"
        yield SettingProblem(name=SITE, reason=reason, certain=False)
    if before.site and not after.site and private:
        yield SettingProblem(name=SITE, reason=f"the private property Site={private} applies now", certain=False)
    if site.casefold() == former.casefold():
        return
    others = [each for each in site_names(config) if each.casefold() not in (site.casefold(), former.casefold())]
    meant = closest_name(site, others) if site and len(nodes_in_site(config, site)) == 1 else None
    if meant is not None and not _differ_in_suffix(site.casefold(), meant.casefold()):
        reason = f"{site!r} is nearly the name of site {meant}; use that, or give a new site a less similar name"
        yield SettingProblem(name=SITE, reason=reason)
    elif meant is not None and meant.casefold().startswith(site.casefold()):
        yield SettingProblem(name=SITE, reason=f"{site!r} is a new site, not site {meant}", certain=False)
    wanted = {config.preferred_site.casefold(), *(each.preferred_site.casefold() for each in config.groups.values())}
    if former and former.casefold() in wanted and not nodes_in_site(config, former):
        reason = f"site {former} has no nodes now, but is still a PreferredSite; change that too"
        yield SettingProblem(name=SITE, reason=reason, certain=False)


def _differ_in_suffix(one: str, other: str) -> bool:
    """Return whether two similar names look like a series, such as zone-a and zone-b, or dc1-east and dc2-east."""
    start = next(index for index in range(len(one) + 1) if one[index : index + 1] != other[index : index + 1])
    tails = one[start:], other[start:]
    if any(tail[:1].isdecimal() for tail in tails):
        return True
    word = start == 0 or not one[start - 1].isalpha()
    if word and not any(tail[1:2].isalpha() for tail in tails):
        return True
    return max(map(len, tails)) == 1
