"""Texts from which nodes and commands of any release read facts. The literals here are those of release 0.4.0."""

import pytest

from clussvc.model.sentences import details


@pytest.mark.parametrize(
    ("read", "text"),
    [
        (details.is_credential_rejected, "X rejects the credential"),
        (details.is_link_recovery, "A link fault has ended: X"),
        (details.is_clean_stop, "it handed its groups over"),
    ],
)
def test_released_texts_are_understood(read, text):
    assert read(text)
    assert not read("X")
