"""The backup figures of docs/benchmarks.md: Quorate beside pgBackRest and mariadb-backup."""
