"""The console in a real Chromium, and its calls without one."""

import http.client
import json
import shutil
from contextlib import contextmanager

from playwright.sync_api import sync_playwright

WAIT_MS = 60_000
# Chromium asks its makers' hosts for things at each start.
QUIET = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic"]


@contextmanager
def chromium():
    program = shutil.which("chromium")
    assert program, "chromium is missing: run `make install`"
    with sync_playwright() as driver:
        browser = driver.chromium.launch(executable_path=program, args=QUIET)
        try:
            yield browser
        finally:
            browser.close()


@contextmanager
def tab(browser, **options):
    """A page of a new profile. An error in its scripts, or a breach of its policy, fails the test."""
    context = browser.new_context(**{"viewport": {"width": 1400, "height": 1000}, "locale": "en-US", **options})
    page, errors = context.new_page(), []
    page.set_default_timeout(WAIT_MS)
    page.on("pageerror", lambda error: errors.append(error.stack))
    page.on("console", lambda told: "Content Security Policy" in told.text and errors.append(told.text))
    try:
        yield page
    finally:
        context.close()
    assert not errors


def link(region, *options):
    return region.run("console", "--no-open", *options).stdout.strip()


def ask(region, path, question=None, method="POST", **headers):
    """The status, the headers and the body of one request. Underscores in names of headers stand for dashes."""
    connection = http.client.HTTPConnection("127.0.0.1", region.api_port, timeout=30)
    try:
        body = question if isinstance(question, bytes) else json.dumps(question)
        connection.request(method, path, body, {name.replace("_", "-"): value for name, value in headers.items()})
        answer = connection.getresponse()
        return answer.status, answer.headers, answer.read().decode()
    finally:
        connection.close()


def session(region, *options):
    """The token of a new session."""
    status, _, body = ask(region, "/console/api/open", link(region, *options).partition("#ticket=")[2])
    assert status == 200, body
    return json.loads(body)
