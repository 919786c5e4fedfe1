"""Plays generated or foreign SQL on a database and compares its copies with it: see docs/internals/comparing-copies.md."""
