"""The alert rules and the dashboard that packages bring, and Prometheus's tool that checks them."""

import json
import re
import shutil
import subprocess

import yaml

from .region import ROOT

ALERTS = ROOT / "packaging" / "monitoring" / "alerts.yaml"
DASHBOARD = ALERTS.with_name("dashboard.json")


def rules():
    return [rule for group in yaml.safe_load(ALERTS.read_text())["groups"] for rule in group["rules"]]


def panel_queries():
    return [query["expr"] for panel in json.loads(DASHBOARD.read_text())["panels"] for query in panel["targets"]]


def metrics_in_use():
    return set(re.findall(r"quorate_\w+", ALERTS.read_text() + DASHBOARD.read_text()))


def promtool(*words, stdin="", expect=0):
    assert shutil.which("promtool"), "promtool is missing: run `make promtool`"
    result = subprocess.run(["promtool", *words], input=stdin, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == expect, result.stdout + result.stderr
    return result.stdout + result.stderr
