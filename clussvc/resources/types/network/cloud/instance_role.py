"""Credentials from the IAM role of an EC2 instance, which its metadata service provides.

botocore reports every failure of that service as missing credentials, although it is often only slow or throttled.
"""

from __future__ import annotations

import http.client
import os
from contextlib import closing
from http import HTTPStatus
from typing import Any, Final
from urllib.parse import urlsplit

ATTEMPTS: Final = 2
TIMEOUT_S_MAX: Final = 5.0
TIMEOUT_SHARE: Final = 2 / 3
"""The part of an API request's timeout that one attempt gets. Four attempts, two for a token and two without one, must
end before the caller gives up on the process."""
PROBE_TIMEOUT_S: Final = 1.0
TOKEN_BYTES_MAX: Final = 4_096


def allow_slow_service(session: Any, request_timeout_s: float) -> None:
    """Raise botocore's limit of one attempt of 1 s. Higher values in root's AWS configuration stay."""
    minimums = {
        "metadata_service_num_attempts": ATTEMPTS,
        "metadata_service_timeout": min(TIMEOUT_S_MAX, TIMEOUT_SHARE * request_timeout_s),
    }
    for name, minimum in minimums.items():
        if session.get_config_variable(name) < minimum:
            session.get_component("config_store").set_config_variable(name, minimum)


def is_absent(session: Any) -> bool:
    """Return whether the instance is known to have no role, or its metadata service to be turned off."""
    from botocore.utils import IMDSFetcher, resolve_imds_endpoint_mode

    if os.environ.get("AWS_EC2_METADATA_DISABLED", "").lower() == "true":
        return True
    settings = {
        "ec2_metadata_service_endpoint": session.get_config_variable("ec2_metadata_service_endpoint"),
        "ec2_metadata_service_endpoint_mode": resolve_imds_endpoint_mode(session),
    }
    url = urlsplit(IMDSFetcher(config=settings).get_base_url())
    try:
        with closing(http.client.HTTPConnection(url.netloc, timeout=PROBE_TIMEOUT_S)) as connection:
            return _status_of_roles(connection) in (HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND)
    except OSError, ValueError, http.client.HTTPException:
        return False


def _status_of_roles(connection: http.client.HTTPConnection) -> int:
    """Request the list of roles with IMDSv2, and return the HTTP status of the last request."""
    connection.request("PUT", "/latest/api/token", headers={"X-aws-ec2-metadata-token-ttl-seconds": "60"})
    with connection.getresponse() as response:
        if response.status != HTTPStatus.OK:
            return response.status
        token = response.read(TOKEN_BYTES_MAX)
    connection.request(
        "GET", "/latest/meta-data/iam/security-credentials/", headers={"X-aws-ec2-metadata-token": token}
    )
    with connection.getresponse() as response:
        return response.status
