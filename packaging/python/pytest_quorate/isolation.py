"""Keeps a process's AWS clients from the user's account."""

import importlib.util
import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any
from urllib.parse import urlsplit

import pytest

from .region import QuorateError

# Prefixes of variables that would send a client elsewhere, or give it other credentials.
OVERRIDES = (
    "AWS_ACCOUNT_ID",
    "AWS_CONTAINER_",
    "AWS_CREDENTIAL_",
    "AWS_DEFAULT_PROFILE",
    "AWS_ENDPOINT_URL_",
    "AWS_PROFILE",
    "AWS_ROLE_",
    "AWS_SECURITY_TOKEN",
    "AWS_SESSION_TOKEN",
    "AWS_WEB_IDENTITY_",
)
# A profile that code names has priority over the keys in the environment, so the files of profiles are hidden too.
SETTINGS = {
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS": "false",
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
}
AWS_DOMAINS = (".amazonaws.com", ".amazonaws.com.cn", ".amazonaws.eu", ".amazonwebservices.com.cn", ".aws")


def point_to(environment: Mapping[str, str], patch: pytest.MonkeyPatch) -> None:
    """Sets a region's variables, and removes those that would override them."""
    for name in list(os.environ):
        if name.startswith(OVERRIDES):
            patch.delenv(name)
    for name, value in {**SETTINGS, **environment}.items():
        patch.setenv(name, value)


def forget_default_session(patch: pytest.MonkeyPatch) -> None:
    """boto3's default session keeps the credentials and the profile that it found first."""
    # This imports boto3 if need be, so that no session outlasts the patch.
    if importlib.util.find_spec("boto3"):
        patch.setattr("boto3.DEFAULT_SESSION", None)


class Isolation:
    """While it is enforced, new clients go to the region, and botocore sends nothing to AWS."""

    def __init__(self) -> None:
        self._users_variables: dict[str, str] = {}
        self._is_enforced = False

    @contextmanager
    def enforced(self, environment: Mapping[str, str]) -> Iterator[None]:
        self._users_variables = {name: value for name, value in os.environ.items() if name.startswith("AWS_")}
        with pytest.MonkeyPatch.context() as patch:
            point_to(environment, patch)
            forget_default_session(patch)
            self._guard_botocore(patch)
            patch.setattr(self, "_is_enforced", True)
            yield

    def lift(self, patch: pytest.MonkeyPatch) -> None:
        """Puts the user's own variables back, until `patch` is undone."""
        if not self._is_enforced:
            return
        for name in list(os.environ):
            if name.startswith("AWS_"):
                patch.delenv(name)
        for name, value in self._users_variables.items():
            patch.setenv(name, value)
        forget_default_session(patch)
        patch.setattr(self, "_is_enforced", False)

    def _guard_botocore(self, patch: pytest.MonkeyPatch) -> None:
        """Older clients keep their endpoint. The guard is on the HTTP session, below botocore's stubs and moto."""
        if not importlib.util.find_spec("botocore"):
            return
        from botocore.httpsession import URLLib3Session

        send = URLLib3Session.send

        def send_unless_to_aws(session: URLLib3Session, request: Any) -> Any:
            host = urlsplit(request.url).hostname or ""
            if self._is_enforced and host.rstrip(".").endswith(AWS_DOMAINS):
                raise QuorateError(
                    f"A client points to {host}, and its call was not sent. Create it in a test or fixture, "
                    "without an endpoint_url, and with boto3 1.28 or later. "
                    "Mark a test that is meant for AWS with pytest.mark.without_quorate."
                )
            return send(session, request)

        patch.setattr(URLLib3Session, "send", send_unless_to_aws)
