/*
 * Sequences that stop being unlogged.
 *
 * A sequence logs 32 values in advance, and counts how many of them are left. SET LOGGED keeps that count, although the log has
 * none of those values. A standby or a restore would then hand them out a second time. setval() logs the sequence and ends the count.
 */

static bool mentions_logging(const char *text)
{
	for (; text && *text; text++)
		if (strncasecmp(text, "logged", strlen("logged")) == 0)
			return true;
	return false;
}

/* After a statement. Its text only spares others the search: a sequence that this session has locked may be set where it is. */
static void log_sequences(const char *tag, const char *text)
{
	const char *set =
		"SELECT setval(c.oid, pg_sequence_last_value(c.oid)) FROM pg_locks l JOIN pg_class c ON c.oid = l.relation"
		" WHERE l.pid = pg_backend_pid() AND l.locktype = 'relation' AND l.mode = 'AccessExclusiveLock'"
		"  AND c.relkind = 'S' AND c.relpersistence = 'p'";
	bool alters = strcmp(tag, "ALTER TABLE") == 0 || strcmp(tag, "ALTER SEQUENCE") == 0;
	Origin from;

	if (!alters || !mentions_logging(text) || InSecurityRestrictedOperation())
		return;
	from = elevate();
	SPI_execute(set, false, 0);
	go_back(from);
}
