"""Random lives: a resource goes through many changes, and is checked after each (docs/design/generated-checks.md)."""
