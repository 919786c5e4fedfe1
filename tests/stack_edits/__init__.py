"""Random edits of a template whose resources hold data (docs/design/stacks.md)."""
