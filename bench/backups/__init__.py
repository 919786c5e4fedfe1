"""The backup figures of docs/reference/benchmarks.md: Quorate beside pgBackRest and mariadb-backup."""
