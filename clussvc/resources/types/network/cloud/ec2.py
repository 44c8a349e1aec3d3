"""Client for the EC2 API: single calls through botocore, whose errors become a cause and a remedy.

Importing botocore and loading its description of EC2 holds the interpreter lock for a long time, so neither the service
nor a resource monitor may create this client.
"""

from __future__ import annotations

import functools
from typing import Any, Final

from clussvc.plugin import masking
from clussvc.resources.types.network.cloud import instance_role
from clussvc.resources.types.network.cloud.provider import Fault, ProviderError
from clussvc.resources.types.network.cloud.settings import CloudSettings

CONNECT_TIMEOUT_S: Final = 3.0
MESSAGE_LENGTH_MAX: Final = 150
_CREDENTIALS_REMEDY: Final = "attach an IAM role to the instance, or correct root's ~/.aws/credentials"
_WRONG_CREDENTIALS: Final = {"AuthFailure", "InvalidClientTokenId", "SignatureDoesNotMatch", "InvalidToken"}
_EXPIRED: Final = {"RequestExpired", "ExpiredToken", "ExpiredTokenException"}
_FORBIDDEN: Final = {"UnauthorizedOperation", "AccessDenied", "AccessDeniedException"}
_THROTTLED: Final = {"RequestLimitExceeded", "Throttling", "ThrottlingException", "RequestThrottled"}
_CONFLICTS: Final = {"Resource.AlreadyAssociated", "InvalidAssociationID.NotFound", "InvalidIPAddress.InUse"}


class Ec2:
    """A connection to EC2 in one region. All methods raise ProviderError."""

    def __init__(self, settings: CloudSettings, timeout_s: float) -> None:
        self._settings, self._timeout_s = settings, timeout_s
        self._client: Any = None

    def call(self, action: str, **arguments: Any) -> dict[str, Any]:
        """Send one request, such as ``DescribeAddresses``. A permitted dry run returns an empty result."""
        try:
            from botocore import exceptions, xform_name
        except ImportError:
            raise ProviderError(
                Fault.MISCONFIGURED,
                "the Python package botocore is not installed: run 'pip install clussvc[aws]', or for the"
                " .deb and RPM see 'Virtual machines and clouds' in the manual",
            ) from None
        # A client that has failed is dropped, so that the next call reads the credentials again.
        client, self._client = self._client, None
        try:
            client = client or self._connect()
            result: dict[str, Any] = getattr(client, xform_name(action))(**arguments)
        except exceptions.ClientError as error:
            details = error.response.get("Error", {})
            if details.get("Code") != "DryRunOperation":
                status = error.response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
                raise api_error(action, details.get("Code") or "", details.get("Message") or "", status) from None
            result = {}
        except Exception as error:  # noqa: BLE001 -- botocore's parsers raise errors outside its own hierarchy
            raise self._local_error(action, error) from None
        self._client = client
        return result

    def _connect(self) -> Any:
        from botocore.config import Config
        from botocore.session import Session

        session = Session()
        session.register_component("data_loader", _loader())
        instance_role.allow_slow_service(session, self._timeout_s)
        config = Config(
            retries={"total_max_attempts": 1, "mode": "standard"},
            connect_timeout=min(CONNECT_TIMEOUT_S, self._timeout_s),
            read_timeout=self._timeout_s,
            defaults_mode="standard",  # The mode "auto" would query the metadata service.
        )
        return session.create_client(
            "ec2", region_name=self._settings.region, endpoint_url=self._settings.endpoint or None, config=config
        )

    def _local_error(self, action: str, error: Exception) -> ProviderError:
        """Translate an error that is no reply of EC2. Its text is left out, because it may quote credentials."""
        from botocore import exceptions

        kind, api = type(error).__name__, self._settings.endpoint or f"the EC2 API of {self._settings.region}"
        if isinstance(error, exceptions.NoCredentialsError):
            return _missing_credentials()
        if isinstance(
            error, exceptions.PartialCredentialsError | exceptions.ProfileNotFound | exceptions.ConfigParseError
        ):
            return ProviderError(Fault.DENIED, f"the AWS credentials are unusable ({kind}): {_CREDENTIALS_REMEDY}")
        if isinstance(error, exceptions.CredentialRetrievalError | exceptions.MetadataRetrievalError):
            return ProviderError(
                Fault.UNAVAILABLE, f"the AWS credentials cannot be fetched ({kind}): check their source"
            )
        if isinstance(error, exceptions.SSLError):
            remedy = "check ApiEndpoint, and name a private CA as ca_bundle in root's ~/.aws/config"
            return ProviderError(Fault.UNAVAILABLE, f"TLS to {api} failed: {remedy}")
        return ProviderError(
            Fault.UNAVAILABLE,
            f"{api} did not answer {action} ({kind}): check Region and ApiEndpoint, and that this node has a route to"
            " the API, such as a VPC endpoint",
        )


def _missing_credentials() -> ProviderError:
    """Return a lasting fault only if the instance is known to have no role."""
    from botocore.session import Session

    if instance_role.is_absent(Session()):
        return ProviderError(Fault.DENIED, f"this node has no AWS credentials: {_CREDENTIALS_REMEDY}")
    return ProviderError(
        Fault.UNAVAILABLE,
        "the instance metadata service has not provided AWS credentials: if that lasts, check the IAM role, and that"
        " no firewall, proxy or busy client is in the way",
    )


def api_error(action: str, code: str, message: str, status: int) -> ProviderError:
    """Translate an error reply of EC2."""
    if code in _WRONG_CREDENTIALS:
        return ProviderError(Fault.DENIED, f"AWS rejects the credentials ({code}): {_CREDENTIALS_REMEDY}")
    if code in _EXPIRED:
        text = f"the AWS credentials have expired, or the clock is wrong ({code}): renew them, or set the clock"
        return ProviderError(Fault.DENIED, text)
    if code in _FORBIDDEN:
        return ProviderError(Fault.DENIED, f"AWS denies ec2:{action} ({code}): allow it in the node's IAM policy")
    if code in _THROTTLED or status == 429:
        text = f"AWS throttles {action} ({code}): reduce the account's other API calls, or request a higher limit"
        return ProviderError(Fault.UNAVAILABLE, text)
    if code in _CONFLICTS:
        return ProviderError(Fault.CONFLICT, f"the address changed during {action} ({code}); it is read again")
    if status >= 500:
        return ProviderError(Fault.UNAVAILABLE, f"AWS failed to serve {action} ({code or status}): check its status")
    message = masking.head(message, MESSAGE_LENGTH_MAX)
    text = f"AWS refuses {action} ({code or status}: {message}): check the address's properties"
    return ProviderError(Fault.MISCONFIGURED, text)


@functools.cache
def _loader() -> Any:
    """Return the loader that all sessions share, which keeps the parsed description of EC2."""
    from botocore.loaders import create_loader

    return create_loader()
