"""Plays generated or foreign SQL on a database and compares its copies: see docs/design/generated-checks.md."""
