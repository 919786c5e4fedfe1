"""The backup figures of docs/internals/measurements.md: Quorate beside pgBackRest and mariadb-backup."""
