"""The secrets that a node learns from each new configuration, of which it examines only what has changed."""

from __future__ import annotations

import threading

from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import Group
from clussvc.model.security import redaction
from clussvc.service import known_secrets
from clussvc.service.known_secrets import KnownSecrets
from tests.unit.groups.samples import BUILT_IN_TYPES
from tests.waiting import wait_until


def known_after(*groups: Group) -> frozenset[str]:
    secrets = KnownSecrets(lambda only, limit: [])
    for group in groups:
        secrets.update_config(
            Config(cluster="c", name="C", level=LEVEL_MAX, types=BUILT_IN_TYPES, groups={group.id: group})
        )
    return secrets.redactor.values


def web(*marked: str, **private: str) -> Group:
    return Group(id="g", name="WEB", private=private, secret_properties=marked)


def test_the_first_secret_of_an_object_is_found() -> None:
    assert known_after(web(Color="green"), web(Color="green", Url="pg://me:hunter22@db")) == {"hunter22"}


def test_an_unchanged_value_is_found_once_it_is_marked() -> None:
    assert known_after(web(Color="green"), web("Color", Color="green")) == {"green"}


def test_the_core_thread_leaves_large_secrets_to_another(monkeypatch) -> None:
    """It neither examines nor indexes them, also when a later change of a small secret needs a new index."""
    working_threads = set()
    proceed = threading.Event()

    def watched(function):
        def call(*arguments):
            working_threads.add(threading.current_thread())
            assert proceed.wait(30)
            return function(*arguments)

        return call

    def update(**private: str) -> None:
        small = Group(id="s", name="SMALL", private=private)
        secrets.update_config(
            Config(cluster="c", name="C", level=LEVEL_MAX, types=BUILT_IN_TYPES, groups={"g": large, "s": small})
        )

    large = web("Keys", Keys="\n".join(f"key-number-{number}" for number in range(2_000)))
    secrets = KnownSecrets(lambda only, limit: [])
    secrets.core_thread = threading.current_thread()
    monkeypatch.setattr(redaction, "ValueSearch", watched(redaction.ValueSearch))
    with monkeypatch.context() as patch:
        patch.setattr(known_secrets, "texts_to_hide", watched(known_secrets.texts_to_hide))
        update()
        update(Password="first-password")
        assert not secrets.is_prepared
        assert secrets.redactor.redact("key-number-7") == "key-number-7"
        seen = []
        reader = threading.Thread(target=lambda: seen.append(secrets.redactor.redact("key-number-7 first-password")))
        reader.start()
        proceed.set()
        reader.join()
        wait_until(lambda: secrets.is_prepared, "the secrets are known")
    update(Password="second-password")
    wait_until(lambda: secrets.is_prepared, "the new secret is known")

    assert seen == ["*** ***"]
    assert secrets.redactor.redact("key-number-7 first-password second-password") == "*** *** ***"
    assert threading.current_thread() not in working_threads
