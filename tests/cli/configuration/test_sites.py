"""Sites and non-voting nodes on the command line: mistakes, listings, validation, and export and apply."""

import pytest
from click.testing import CliRunner

from clussvc.admin.server import AdminServer
from clussvc.diagnostics.validate.redundancy import site_findings
from clussvc.model.sites import site_of
from cluster_cli.main import main
from tests.cli.fake_access import FakeAccess


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def run(access, tmp_path):
    def run(line, status=0):
        done = CliRunner(env={"CLUSSVC_SOCKET": str(tmp_path / "admin.sock")}).invoke(main, line.split())
        assert status is None or done.exit_code == status, (line, done.output)
        return done.output

    with AdminServer(access, str(tmp_path / "admin.sock")):
        yield run


@pytest.fixture
def sites(run):
    for line in ("node NODE1 /prop Site=North", "node set NODE2 Site=north", "node NODE3 /priv Site=South"):
        run(line)


def test_a_preferred_site_needs_nodes(run):
    assert "first give the nodes their sites" in run("/prop PreferredSite=North", 87)


def test_mistyped_sites_are_refused(run, access, sites):
    run("group G /create")
    before = access.config()
    for line, reason in (
        ("/prop PreferredSite=Nroth", "the nearest is North"),
        ("group G /prop PreferredSite=East", "the sites are North, South"),
        ("group G /prop PreferredSite=Sout", "the nearest is South"),
        ("node NODE3 /prop Site=Nrth", "nearly the name of site North"),
        (f"node NODE3 /prop Site={'x' * 65}", "at most 64"),
        ("group G /prop SiteFailover=never", "one of automatic, manual"),
        ("node NODE3 /prop NodeWeight=2", "0..1"),
    ):
        assert reason in run(line, 87), line
    assert access.config().groups == before.groups
    assert access.config().nodes == before.nodes


@pytest.mark.parametrize(
    ("one", "other"), [("zone-a", "zone-b"), ("dc1-east", "dc2-east"), ("eu-west-1a", "eu-west-1b"), ("HallA", "HallB")]
)
def test_a_series_of_similar_names_is_accepted(run, one, other):
    run(f"node NODE1 /prop Site={one}")

    assert "Property Site" not in run(f"node NODE2 /prop Site={other}")


def test_a_misspelled_site_can_be_corrected_node_by_node(run):
    for site in ("Nroth", "North"):
        for node in ("NODE1", "NODE2"):
            run(f"node {node} /prop Site={site}")


def test_the_private_property_counts_until_the_common_one_is_set(run, access, sites):
    run("/prop PreferredSite=south")
    assert "nearly the name" in run("node NODE3 /priv Site=Nroth", status=87)
    run("node NODE3 /priv Site=South")

    assert "still a PreferredSite" in run("node NODE3 /prop Site=East")
    assert "takes precedence" in run("node NODE3 /priv Site=West")
    assert site_of(access.config().node_named("NODE3")) == "East"
    (problem,) = site_findings(access.config())
    assert problem.sentence == "No node is in the cluster's preferred site south."


def test_listings_show_sites_only_if_there_are_any(run):
    lines = ("node", "node list --all", "status")
    assert not any("site" in run(line, None).lower() for line in lines)

    run("node NODE3 /prop Site=South")

    for line in (*lines, "node show NODE3"):
        assert "South" in run(line, None), line
    assert "have no site, although others have one: NODE1, NODE2" in " ".join(run("validate", None).split())


def test_the_last_vote_cannot_be_removed(run):
    run("node NODE1 /prop NodeWeight=0")
    run("node NODE2 /prop NodeWeight=0")

    assert "the last node that may vote" in run("node NODE3 /prop NodeWeight=0", 87)


def test_a_document_sets_sites_and_preferences_together(run, access, tmp_path):
    """It lists the cluster before the nodes, whose sites must be set first all the same."""
    before, after = tmp_path / "before.yaml", tmp_path / "after.yaml"
    run(f"/export:{before}")
    for line in (
        "node NODE1 /prop Site=North",
        "node NODE2 /prop Site=South NodeWeight=0",
        "/prop PreferredSite=North",
        "group G /create /prop PreferredSite=South SiteFailover=manual",
        f"/export:{after}",
    ):
        run(line)

    run(f"/apply:{before} /prune /yes", None)
    assert not access.config().preferred_site
    run(f"/apply:{after} /yes", None)

    config = access.config()
    group, node = config.group_named("G"), config.node_named("NODE2")
    assert (config.preferred_site, node.site, node.weight) == ("North", "South", 0)
    assert (group.preferred_site, group.site_failover) == ("South", "manual")


def test_a_site_is_listed_with_one_spelling(run, sites):
    assert "north" not in run("node list --all")


def test_the_simulation_of_any_site_names_nodes_without_one(run, access):
    run("node NODE1 /prop Site=North")
    run("node NODE2 /prop Site=South")
    assert "Not checked, because they have no Site: NODE3." in run("simulate any site down")
