"""Chooses, runs and times the integration tests (docs/design/checks.md)."""
