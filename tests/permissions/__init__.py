"""Plays generated calls as a user with one Deny, and checks that it holds: see docs/design/generated-checks.md."""
