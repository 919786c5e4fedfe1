"""Makes calls with one access key, through the SDK or through a session of the console."""

import functools
import http.client
import json
import threading
from contextlib import closing
from types import SimpleNamespace
from urllib.parse import parse_qsl

from botocore import xform_name
from botocore.awsrequest import AWSResponse
from botocore.exceptions import ClientError

from harness.aws import client
from harness.browser import ask, session

from .checker import Step

ANSWER_S = 90
# The SDK cannot make two clients at once.
_making = threading.Lock()


class Caller:
    """Without a key it is the administrator. A user's calls are not retried, so each step is one request."""

    def __init__(self, region, key=None, secret=None):
        self.region, self.key, self.clients = region, key, {}
        self.options = {"key": key, "secret": secret, "retries": {"total_max_attempts": 1}} if key else {}

    def client(self, service, region, by_console=False):
        with _making:
            if (service, region, by_console) not in self.clients:
                options = {"read_timeout": ANSWER_S, "parameter_validation": False, **self.options}
                made = self.clients[service, region, by_console] = client(self.region, service, region, **options)
                if by_console:
                    made.meta.events.register("before-send", functools.partial(self._relay, service, region))
            return self.clients[service, region, by_console]

    def make(self, call):
        """The step of a call that has no symbols."""
        if call.service == "console":
            return Step(call, self._page(call.operation, **call.arguments))
        api = self.client(call.service, call.region, call.by_console)
        try:
            return Step(call, getattr(api, xform_name(call.operation))(**call.arguments))
        except ClientError as error:
            return Step(call, error.response)

    @functools.cached_property
    def _session(self):
        return session(self.region, "--key", self.key)

    def _relay(self, service, region, request, event_name, **_):
        """Sends the SDK's request through the console, and hands the service's answer back."""
        text = request.body.decode() if isinstance(request.body, bytes) else request.body
        if text.startswith("{"):
            parameters = json.loads(text)
        else:
            parameters = {name: value for name, value in parse_qsl(text) if name not in ("Action", "Version")}
        action = event_name.rpartition(".")[2]
        question = {"region": region, "service": service, "action": action, "parameters": parameters}
        status, _, body = ask(self.region, "/console/api/aws", question, x_quorate_session=self._session)
        assert status == 200, body
        answer = json.loads(body)
        raw = SimpleNamespace(stream=lambda: [answer["body"].encode()])
        return AWSResponse(request.url, 200 if answer["ok"] else 400, {}, raw)

    def _page(self, name, question):
        with closing(http.client.HTTPConnection("127.0.0.1", self.region.api_port, timeout=ANSWER_S)) as connection:
            headers = {"x-quorate-session": self._session}
            connection.request("POST", f"/console/api/{name}", json.dumps(question), headers)
            answer = connection.getresponse()
            # The stream of `watch` never ends.
            text = (answer.readline() if name == "watch" else answer.read()).decode()
        return {"text": text} if answer.status == 200 else {"Error": {"Code": answer.status, "Message": text}}
