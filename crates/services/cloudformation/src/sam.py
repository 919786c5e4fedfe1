"""Runs AWS's SAM translator: a template and its parameters come in, and the plain template goes out."""

import json
import sys
from importlib import import_module
from types import SimpleNamespace

NOT_INSTALLED = 3

try:
    transform = import_module("samtranslator.translator.transform").transform
    invalid = import_module("samtranslator.model.exceptions").InvalidDocumentException
except ModuleNotFoundError:
    sys.exit(NOT_INSTALLED)

try:
    # The translator has a list of AWS's managed policies, so it need not ask IAM.
    json.dump(transform(*json.load(sys.stdin), SimpleNamespace(load=dict)), sys.stdout)
except invalid as error:
    sys.exit(" ".join(cause.message for cause in error.causes))
