"""Validation of the properties that name a cloud provider."""

import pytest

from clussvc.resources.types.network.cloud.settings import check_cloud_settings

ROUTE = {"Address": "192.168.9.1", "Provider": "aws-route", "Region": "eu-central-1", "RouteTables": ("rtb-0123abcd",)}


@pytest.mark.parametrize(
    "changes",
    [
        {},
        {"Provider": "", "Region": ""},
        {"Provider": "AWS-EIP", "RouteTables": ()},
        {"Region": "us-gov-west-1", "ApiEndpoint": "https://[fd00::1]:8443/"},
    ],
)
def test_valid_settings_are_accepted(changes):
    assert check_cloud_settings(ROUTE | changes, 32) == ()


@pytest.mark.parametrize(
    ("changes", "prefix", "problem"),
    [
        ({"Provider": "azure"}, 32, "give aws-route or aws-eip, or use ProbePort"),
        ({"Provider": "aws-eip", "Address": "2001:db8::1"}, 128, "give aws-route, or"),
        ({}, 24, "set SubnetMask=32"),
        ({"Address": "2001:db8::1"}, 64, "set PrefixLength=128"),
        ({"Region": ""}, 32, "Region is ''"),
        ({"Region": "eu-central-1a"}, 32, "give the region"),
        ({"Region": "eu-central-1.example.org/"}, 32, "give the region"),
        ({"RouteTables": ()}, 32, "must list 1 to 20"),
        ({"RouteTables": tuple(f"rtb-{each:08}" for each in range(21))}, 32, "must list 1 to 20"),
        ({"RouteTables": ("rtb-*",)}, 32, "give ids such as"),
        ({"Provider": "aws-eip"}, 32, "RouteTables is not used"),
        ({"ApiEndpoint": "ec2.example.org"}, 32, "must be a URL"),
        ({"ApiEndpoint": "https://host:port"}, 32, "must be a URL"),
        ({"ApiEndpoint": "https://me:s3cret@host"}, 32, "without a user"),
    ],
)
def test_invalid_settings_are_refused_with_the_remedy(changes, prefix, problem):
    (found,) = check_cloud_settings(ROUTE | changes, prefix)

    assert problem in found
    assert "s3cret" not in found
