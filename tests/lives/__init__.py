"""Random lives: one resource goes through many changes, and is checked after each (`docs/design/generated-checks.md`)."""
