"""What deployments must point out, and what they must withhold."""

import pytest

from clussvc import api
from clussvc.admin.visibility.token_config import WITHHELD
from clussvc.api.support.arguments import assigned
from clussvc.model.security.redaction import Redactor, texts_of_property
from tests.operations.deployment.test_tokens import Pipeline, app, shop
from tests.operations.scenarios.deployment import Deployed


def release(*groups, line="/v1", **parameters):
    entries = {name: {"MinHealthyTime": 1, "Resources": {f"{name}-app": app(line, **parameters)}} for name in groups}
    return {"groups": entries}


class Groups(Pipeline):
    documents = (release("SHOP", "WEB", "OTHER"),)


def rollback_notes(world, group, **options):
    return "\n".join(world.send(api.operation.preview(api.deployment.roll_back(group, **options)))["notes"])


@pytest.mark.parametrize("name", ["SecretEnvironment", "Environment"])
def test_the_first_word_of_a_password_is_not_masked_alone(name):
    redactor = Redactor(texts_of_property(name, ("PGPASSWORD=change me",), is_secret=name != "Environment"))

    assert redactor.redact("may not change it to change me") == "may not change it to ***"
    assert redactor.redact("PGPASSWORD=change me") in ("***", "PGPASSWORD=***")


@pytest.mark.parametrize(
    ("name", "value"), [("CommandLine", "PGPASSWORD=hunter22 psql"), ("Environment", ("DSN=password=hunter22 host=a",))]
)
def test_a_password_still_ends_at_a_space_elsewhere(name, value):
    assert Redactor(texts_of_property(name, value, is_secret=False)).redact("got hunter22") == "got ***"


@pytest.mark.parametrize("groups", [["SHOP"], ["SHOP", "OTHER"]])
def test_a_token_sees_the_errors_of_its_own_groups_only(groups):
    world = Groups()
    failed = world.run(api.deployment.apply(release(*groups, line="/bad")))
    number = failed["number"]
    is_foreign = "OTHER" in groups

    listed = world.ci(api.operation.list())[-1]
    for row in (listed, world.ci(api.operation.show(number)), world.ci(api.operation.wait(number))):
        assert row["status"] == "rolled-back"
        assert row["error"]["message"] == (WITHHELD if is_foreign else failed["error"]["message"])
        assert row["lines"] == ([] if is_foreign else failed["lines"])
    history = api.deployment.history(groups[0])
    assert (world.ci(history)[-1]["error"] == WITHHELD) == is_foreign
    assert world.send(history)[-1]["error"] not in ("", WITHHELD)


def test_a_token_is_told_to_set_the_user_directory_itself():
    message = Groups().denied(api.deployment.apply(shop(New=app(ConfigFiles={"/srv/mime.types": "a"}))))

    assert "Set UserDirectory" in message
    assert "administrator" not in message


def version(number, secret):
    certificate = f"-----BEGIN CERTIFICATE-----\n{secret}\n-----END CERTIFICATE-----\n"
    return release(
        "SHOP",
        line=f"/v{number}",
        Environment={"RELEASE": str(number), "DB": f"postgres://app:{secret}@db/shop{number}"},
        SecretEnvironment={"PGPASSWORD": secret, "SAME": "never-rotated"},
        SecretConfigFiles={"/run/tls.key": secret},
        ConfigFiles={"/run/tls.crt": certificate, "/run/app.conf": f"release {number}"},
    )


def values_of(world):
    return dict(world.access.config().resource_named("SHOP-app").private)


@pytest.mark.parametrize(("restore_secrets", "expected"), [(False, "second-value"), (True, "first-value")])
def test_a_rollback_keeps_newer_secrets_unless_it_is_asked(restore_secrets, expected):
    world = Deployed(version(1, "first-value"), version(2, "second-value"))

    row = world.run(api.deployment.roll_back("SHOP", restore_secrets=restore_secrets))

    assert row["status"] == "succeeded"
    assert values_of(world) == values_of(Deployed(version(1, expected)))


def test_a_rollback_keeps_the_variables_of_a_list_that_is_marked_as_secret():
    documents = [release("SHOP", line=f"/v{number}", Environment={"LICENSE": f"value-{number}"}) for number in (1, 2)]
    for document in documents:
        document["groups"]["SHOP"]["Resources"]["SHOP-app"]["SecretProperties"] = ["Environment"]
    world = Deployed(*documents)

    notes = rollback_notes(world, "SHOP")
    world.run(api.deployment.roll_back("SHOP"))

    assert (values_of(world)["CommandLine"], values_of(world)["Environment"]) == ("/v1", ("LICENSE=value-2",))
    assert "Environment.LICENSE" in notes
    assert "--restore-secrets" in notes


@pytest.mark.parametrize("left", [{}, {"SAME": "never-rotated"}])
def test_a_removed_secret_returns_only_on_request(left):
    without = release("SHOP", line="/v2", SecretEnvironment=left, SecretConfigFiles={})
    world = Deployed(version(1, "first-value"), without)
    expected = tuple(f"{name}={value}" for name, value in left.items())

    notes = rollback_notes(world, "SHOP")
    world.run(api.deployment.roll_back("SHOP"))

    assert (values_of(world)["CommandLine"], values_of(world).get("SecretEnvironment", ())) == ("/v1", expected)
    assert not values_of(world).get("SecretConfigFiles")
    assert all(text in notes for text in ("PGPASSWORD", "/run/tls.key", "--restore-secrets"))
    world.run(api.deployment.roll_back("SHOP", 1, restore_secrets=True))
    assert values_of(world) == values_of(Deployed(version(1, "first-value")))


def test_a_secret_that_was_removed_and_set_again_has_its_last_value():
    without = release("SHOP", line="/v2", SecretEnvironment={"OTHER": "other-value"})
    world = Deployed(version(1, "first-value"), without, version(3, "second-value"))

    world.run(api.deployment.roll_back("SHOP", 1))

    assert values_of(world) == values_of(Deployed(version(1, "second-value")))


def test_a_second_rollback_returns_the_secret_that_the_first_one_removed():
    world = Deployed(release("SHOP"), release("SHOP", line="/v2", SecretEnvironment={"NEW": "new-value"}))

    world.run(api.deployment.roll_back("SHOP"))
    assert "SecretEnvironment" not in values_of(world)
    world.run(api.deployment.roll_back("SHOP"))

    assert values_of(world)["SecretEnvironment"] == ("NEW=new-value",)


def test_a_password_is_not_sent_to_another_server():
    first, second = ({"DB": f"postgres://app:password{number}@db{number}/shop"} for number in (1, 2))
    world = Deployed(release("SHOP", Environment=first), release("SHOP", Environment=second))

    world.run(api.deployment.roll_back("SHOP"))

    assert values_of(world)["Environment"] == (f"DB={first['DB']}",)


def test_a_kept_value_stays_marked_as_secret():
    marked = release("SHOP", line="/v2", CurrentDirectory="/hidden-value")
    marked["groups"]["SHOP"]["Resources"]["SHOP-app"]["SecretProperties"] = ["CurrentDirectory"]
    world = Deployed(release("SHOP", CurrentDirectory="/srv"), marked)

    world.run(api.deployment.roll_back("SHOP"))

    resource = world.access.config().resource_named("SHOP-app")
    assert (resource.private["CommandLine"], resource.private["CurrentDirectory"]) == ("/v1", "/hidden-value")
    assert resource.secret_properties == ("CurrentDirectory",)


@pytest.mark.parametrize("restore_secrets", [False, True])
def test_a_rollback_names_the_secrets_that_stay_or_return(restore_secrets):
    world = Deployed(version(1, "first-value"), version(1, "second-value"))

    notes = rollback_notes(world, "SHOP", restore_secrets=restore_secrets)

    assert ("--restore-secrets" in notes) != restore_secrets
    assert all(name in notes for name in ("PGPASSWORD", "/run/tls.key", "/run/tls.crt"))
    assert not any(text in notes for text in ("SAME", "app.conf", "-value"))


def test_a_rollback_names_the_groups_that_stay():
    world = Deployed(release("JOBS", "OTHER", line="/v0"), release("SHOP", "JOBS"), release("SHOP", "JOBS", line="/v2"))

    assert "cluster deploy rollback JOBS --to 2" in rollback_notes(world, "SHOP")
    assert "OTHER" not in rollback_notes(world, "SHOP")
    world.run(api.deployment.roll_back("SHOP"))
    assert "SHOP" not in rollback_notes(world, "JOBS")


def test_a_secret_that_was_removed_by_hand_stays_out_of_a_second_rollback():
    secrets = {"A": "first-value", "B": "second-value"}
    world = Deployed(*(release("SHOP", line=line, SecretEnvironment=secrets) for line in ("/v1", "/v2")))
    world.send(api.resource.set_private("SHOP-app", [], ["SecretEnvironment.B"]))

    world.run(api.deployment.roll_back("SHOP", 1))
    world.run(api.deployment.roll_back("SHOP"))

    assert (values_of(world)["CommandLine"], values_of(world)["SecretEnvironment"]) == ("/v2", ("A=first-value",))


def test_a_deployment_that_removes_the_mark_of_a_secret_has_a_risk():
    document = release("SHOP", Environment={"LICENSE": "first-value"})
    document["groups"]["SHOP"]["Resources"]["SHOP-app"]["SecretProperties"] = ["Environment"]
    world = Deployed(document)

    start = api.deployment.set_properties("SHOP-app", [assigned("SecretProperties", [])])

    assert [risk["code"] for risk in world.send(api.operation.preview(start))["risk_details"]] == ["reveals-secret"]
