"""What a deploy token can and cannot do, and previews of deployments for lower roles."""

import json
import os
from dataclasses import replace

import pytest

from clussvc import api
from clussvc.admin.operations.in_service import HandlerConnection
from clussvc.admin.roles import Caller, Role, find_role
from clussvc.api.engine.cluster import Failed
from clussvc.api.requests import Query
from clussvc.api.support.arguments import assigned
from clussvc.consensus.database.rows import later_row, with_later
from clussvc.model.security.api_tokens import hash_of
from clussvc.rollouts.deployment.handler.access import allow_list
from clussvc.rollouts.deployment.handler.revisions import content_of
from clussvc.service.features import HANDLERS
from clussvc.state.resources.known_types import find_type
from clussvc.system.codec import decode_config, encode_config
from clussvc.system.syscalls import wall_ms
from tests.operations.scenarios.deployment import FARM, Deployed, web

pytestmark = pytest.mark.suite("exhaustive")

SECRET = "horse-battery-17"
FILES = {"/etc/app.conf": "a", "own.conf": "a", "/etc/cron.d/app": {"owner": "root", "content": "a"}}
BOX = {"Image": "registry.example:5000/shop:1", "User": "1000:1000", "Options": "--security-opt=no-new-privileges"}


def app(line="/v1", **parameters):
    return {"Type": "Generic Application", "Parameters": {"CommandLine": line, "User": "nobody", **parameters}}


def box(**parameters):
    return {"Type": "Container", "Parameters": BOX | parameters}


def shop(**resources):
    return {"groups": {"SHOP": {"MinHealthyTime": 1, "Resources": resources}}}


def changed(name, **parameters):
    return shop(**{name: {"Parameters": parameters}})


def other(secret=SECRET):
    ledger = app(User="daemon", SecretEnvironment={"KEY": secret}, SecretConfigFiles={"/run/key": secret})
    return {"groups": {"OTHER": {"MinHealthyTime": 1, "Resources": {"Ledger": ledger}}}}


RESOURCES = {
    "IP": {"Type": "IP Address", "Parameters": {"Address": "10.0.0.50", "SubnetMask": "255.255.255.0"}},
    "Proxy": app(User="root", SecretEnvironment={"KEY": "key-of-the-proxy"}),
    "Site": app(ConfigFiles=FILES, CurrentDirectory="/srv/shop"),
    "Box": box(Volumes=["/srv/data:/data"]),
    "Named": box(User="app"),
}


class Pipeline(Deployed):
    documents = (shop(**RESOURCES), other(), web(more={"App": app()}))

    def __init__(self):
        super().__init__()
        self.access.clocks_ms = lambda age_ms: [wall_ms()]
        self.secret = self.send(api.token.create("ci", "deploy", groups=["shop", "WEB"]))["token"]

    def ci(self, request):
        """Send a request as the HTTP API does for the token."""
        connection = HandlerConnection(self.access, Caller(who="root", role=Role.ADMINISTRATOR, local=True), HANDLERS)
        first = () if isinstance(request, Query) else (os.urandom(8).hex(),)
        behalf = {"token": hash_of(self.secret), "address": "127.0.0.1"}
        return connection._invoke(request, (*first, *request.args), {**request.kwargs, "behalf": behalf})

    def deploy(self, start):
        row = self.finish(self.ci(start)["number"])
        assert (row["status"], row["role"]) == ("succeeded", "deploy"), row["error"]

    def denied(self, request):
        with pytest.raises(Failed) as refused:
            self.ci(request)
        assert refused.value.code == "access-denied", refused.value.message
        return refused.value.message


@pytest.fixture
def world():
    return Pipeline()


@pytest.mark.parametrize(
    "document",
    [
        shop(**RESOURCES | {"Site": app("/v2", ConfigFiles=FILES, CurrentDirectory="/srv/shop")}),
        changed("Site", Environment={"LD_PRELOAD": "/srv/shop/a.so"}, ReadinessCheck="/srv/shop/check"),
        changed("Site", ConfigFiles=FILES | {"/etc/app.conf": {"content": "b", "mode": "0600"}}),
        changed("Box", Image="registry.example:5000/shop:2", ConfigFiles={"/etc/shop.conf": "a"}),
        changed("Site", UserDirectory="/srv/new", ConfigFiles=FILES | {"/srv/new/2/env": "a"}),
        changed("Site", PrepareCommand="/srv/shop/fetch", ReleaseCommand="/srv/shop/migrate"),
        shop(Worker=app() | {"Dependencies": ["IP"]}),
        shop(Nightly=app(Schedule="@daily") | {"Type": "Scheduled Task"}),
        shop(Second=box(Volumes=["/srv/data:/data"])),
        web(more={"App": app("/v2"), "Side": app(), "FARM": FARM | {"Dependencies": ["App", "Side"]}}),
    ],
)
def test_the_token_deploys_and_rolls_back(world, document):
    def values():
        config = world.access.config()
        return [content_of(config, config.group_named(name)) for name in document["groups"]]

    before = values()

    world.deploy(api.deployment.apply(document))
    assert values() != before
    world.deploy(api.deployment.roll_back(*document["groups"]))
    assert values() == before


def test_a_bad_release_is_reverted_even_after_the_token_is_revoked(world):
    row = world.ci(api.deployment.set_properties("App", [], [assigned("CommandLine", "/bad")]))
    world.send(api.token.revoke("ci"))

    assert world.finish(row["number"])["status"] == "rolled-back"
    assert set(world.access.running().values()) == {"/v1"}
    assert not world.access.config().token_groups


@pytest.mark.parametrize(
    ("document", "reason"),
    [
        *((changed("Site", User=user), "change User") for user in ("root", None, "daemon", "nobody:root")),
        (changed("Site", uSER="0"), "change User"),
        (changed("Site", Group="root"), "change Group"),
        (changed("Site", PrivilegedPorts=1), "PrivilegedPorts"),
        (changed("Proxy", Environment={"PYTHONPATH": "/srv/shop"}), "runs as root"),
        (changed("Proxy", User="nobody"), "runs as root"),
        (changed("IP", Address="10.0.0.51"), "type IP Address"),
        (changed("Site", ConfigFiles=FILES | {"/etc/profile.d/a.sh": "a"}), "UserDirectory"),
        (changed("Site", SecretConfigFiles={"/etc/shadow": "a"}), "UserDirectory"),
        (changed("Site", CurrentDirectory="/etc"), "/etc/own.conf"),
        (changed("Site", ConfigFiles=FILES | {"/etc/cron.d/app": "b"}), "another owner"),
        (changed("Site", ConfigFiles=FILES | {"own.conf": {"content": "a", "owner": "root"}}), "another owner"),
        (changed("Site", ConfigFiles=FILES | {"own.conf": {"content": "a", "group": "root"}}), "another owner"),
        (changed("Site", ConfigFiles=None), "remove the file /etc/cron.d/app"),
        (changed("Box", Image="oci-archive:/srv/shop/image"), "another repository"),
        (changed("Box", Image="registry.example:5001/shop:1"), "another repository"),
        (changed("Box", Volumes=["/:/data"]), "Volumes"),
        (changed("Box", Options="--init"), "Options"),
        (changed("Box", ConfigFiles={"/data/file": "a"}), "mount point"),
        (changed("Named", CommandLine="su"), "numeric User"),
        *((shop(New=app(User=user)), "runs as root") for user in (None, "root", "00", " root")),
        *((shop(New=app(User=user)), "no program of its group") for user in ("daemon", "1000:1000")),
        (shop(New=app(ConfigFiles={"/etc/passwd": "a"})), "UserDirectory"),
        (shop(New=box(Volumes=["/etc:/data"])), "Volumes"),
        (shop(New={"Type": "Generic Service", "Parameters": {"ServiceName": "ssh"}}), "type Generic Service"),
        (shop(OTHER=app()), "that name"),
        (shop(Site={"Checkpoints": ["/etc/shadow"]}), "Checkpoints"),
        (shop(Proxy={"PersistentState": 0}), "runs as root"),
        ({"groups": {"SHOP": {"PersistentState": 0}}}, "PersistentState"),
        ({"groups": {"SHOP": {"Priority": 3000}}}, "Priority"),
        ({"groups": {"SHOP": {"FirmDependencies": ["OTHER"]}}}, "FirmDependencies"),
        ({"groups": {"NEW": {"Resources": {"New": app()}}}}, "other groups"),
        (other(), "other groups"),
        (other("a-wrong-guess"), "other groups"),
    ],
)
def test_a_denied_change_is_refused_before_root_checks_its_values(world, document, reason):
    world.access.value_problems = world.access.check_config = world.access.inquire = None
    start = api.deployment.apply(document)

    assert reason in world.denied(start)
    assert reason in world.denied(api.operation.preview(start))


@pytest.mark.parametrize(("name", "kind"), [("Site", "Generic Application"), ("Box", "Container")])
def test_an_unlisted_property_is_denied(world, monkeypatch, name, kind):
    monkeypatch.setitem(allow_list.PARAMETERS, kind, ())

    assert "CommandLine" in world.denied(api.deployment.apply(changed(name, CommandLine="/v2")))


def test_a_directory_that_only_root_can_reach_is_denied(world, tmp_path):
    (tmp_path / "open").mkdir(0o755)
    tmp_path.chmod(0o700)

    assert "cannot reach" in world.denied(api.deployment.apply(shop(New=app(CurrentDirectory=f"{tmp_path}/open"))))


def test_every_listed_property_exists(world):
    for kind, names in allow_list.PARAMETERS.items():
        assert set(names) <= {known.name for known in find_type(world.access.config(), kind).private}


def test_a_file_that_the_token_added_cannot_leave_the_user_directory(world):
    world.deploy(api.deployment.apply(shop(New=app(UserDirectory="/etc", ConfigFiles={"/etc/passwd": "a"}))))

    assert "/etc/passwd" in world.denied(api.deployment.apply(changed("New", UserDirectory=None)))
    assert "/etc/passwd" in world.denied(api.deployment.apply(shop(Copy=app(ConfigFiles={"/etc/passwd": "a"}))))


def test_the_token_prunes_only_its_programs(world):
    def without(name):
        return api.deployment.apply(shop(**{kept: {} for kept in RESOURCES if kept != name}), prune=True)

    assert "delete 'IP'" in world.denied(without("IP"))
    assert "delete 'Proxy'" in world.denied(without("Proxy"))
    world.deploy(without("Box"))
    assert world.access.config().resource_named("Box") is None


def test_a_release_may_have_its_own_directory_beside_unchanged_secret_files(world):
    def release(number):
        proxy = app(PrivilegedPorts=1, SecretConfigFiles={"/srv/tls.key": "private-key-1"})
        return api.deployment.apply(web(more={"App": app(CurrentDirectory=f"/srv/{number}"), "Tls": proxy}))

    world.run(release(1))

    assert preview(world, release(2))["details"]["changed"]
    world.deploy(release(2))


def test_other_groups_are_out_of_reach(world):
    world.denied(api.deployment.roll_back("OTHER"))
    world.denied(api.deployment.set_properties("Ledger", [], [assigned("CommandLine", "/v2")]))
    for name in ("Ledger", "OTHER"):
        with pytest.raises(Failed, match="There is no resource or group"):
            world.ci(api.resource.logs(name))
    with pytest.raises(Failed, match="in another group"):
        world.ci(api.deployment.apply(shop(Ledger={})))

    assert "lines" in world.ci(api.resource.logs("WEB"))


def test_another_group_may_be_in_the_file_unless_it_would_be_rolled_out(world):
    document = {"groups": {"OTHER": {"MinHealthyTime": 1}}}
    world.deploy(api.deployment.apply(document))

    def abandon(driver, is_before):
        if world.access.config().resource_named("Ledger").pinned:
            world.send(api.operation.abandon(driver.record().number))

    world.run(api.deployment.apply(other("the-next-secret")), abandon)

    assert "deploy the group 'OTHER'" in world.denied(api.deployment.apply(document))
    assert preview(world, api.deployment.apply(other())) == preview(world, api.deployment.apply(other("wrong-guess")))


def test_a_rollback_cannot_restore_another_user(world):
    world.run(api.deployment.apply(changed("Proxy", User="nobody")))

    assert "change User of 'Proxy'" in world.denied(api.deployment.roll_back("SHOP"))


def test_a_change_between_the_plan_and_the_lock_is_noticed(world):
    row = world.ci(api.deployment.apply(changed("Site", CommandLine="/v2")))
    config = world.access.config()
    site = config.resource_named("Site")
    as_root = replace(site, private={**site.private, "User": "root"})
    world.access._config = replace(config, resources={**config.resources, site.id: as_root})

    assert world.finish(row["number"])["error"]["code"] == "access-denied"
    assert not world.access.starts


def test_the_token_cancels_only_its_own_operations(world):
    foreign = world.send(api.deployment.apply(changed("Site", CommandLine="/v2")))
    own = world.ci(api.deployment.set_properties("App", [], [assigned("CommandLine", "/v2")]))

    world.denied(api.operation.cancel(foreign["number"]))
    world.ci(api.operation.cancel(own["number"]))
    assert world.finish(own["number"])["status"] == "cancelled"


def test_the_token_follows_its_group_and_not_the_name(world):
    world.send(api.group.rename("SHOP", "STORE"))
    world.send(api.group.rename("OTHER", "SHOP"))

    assert world.send(api.token.status())[0]["groups"] == ["STORE", "WEB"]
    with pytest.raises(Failed, match="There is no resource or group"):
        world.ci(api.resource.logs("SHOP"))


def test_the_groups_are_stored(world):
    config = world.access.config()
    (token,) = config.api_tokens

    assert find_role(token.role) is None
    assert decode_config(encode_config(config)).token_groups == config.token_groups
    assert with_later(replace(config, token_groups={}), later_row(config)).token_groups == config.token_groups


@pytest.mark.parametrize(("role", "groups"), [("deploy", []), ("administrator", ["SHOP"]), ("deploy", ["NONE"])])
def test_a_token_has_either_a_role_or_existing_groups(world, role, groups):
    with pytest.raises(Failed, match=r"either groups|Deploy it once"):
        world.send(api.token.create("second", role, groups=groups))


def test_a_refusal_does_not_confirm_a_secret_of_another_group(world):
    with pytest.raises(Failed, match=SECRET):
        world.ci(api.deployment.apply(shop(Site={"Dependencies": [SECRET]})))


def preview(world, start, role=Role.READ_ONLY):
    return world.send(api.operation.preview(start), role=role)


@pytest.mark.parametrize(
    "start",
    [
        api.deployment.apply(other("a-third-secret")),
        api.deployment.apply({"groups": {"OTHER": {"Resources": {"Ledger": app()}}}}),
        api.deployment.apply(web(more={"App": app(CommandLine="/v2")})),
        api.deployment.set_properties("Ledger", [], [assigned("CommandLine", "/v2")]),
        api.deployment.roll_back("OTHER", restore_secrets=True),
    ],
)
def test_a_lower_role_gets_the_same_difference_without_the_preflight(world, start):
    world.run(api.deployment.apply(other("the-next-secret")))
    full = preview(world, start, Role.ADMINISTRATOR)
    world.access.value_problems = world.access.check_config = None

    limited = preview(world, start)

    assert limited["details"] == full["details"] | {"checked": []}
    assert SECRET not in json.dumps(limited)


def test_a_preview_does_not_confirm_a_guess(world):
    assert preview(world, api.deployment.apply(other())) == preview(world, api.deployment.apply(other("wrong-guess")))
