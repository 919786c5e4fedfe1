/*
 * Has a cluster's writer send its log to readers in batches.
 *
 * Each message costs the writer, the reader and the reader's mount several wake-ups, and no commit waits for a reader. So a
 * physical walsender pauses after a small message. A lone commit still leaves at once, and a reader that is behind gets large
 * messages without pauses.
 */
#define PACING_PAUSE_US 10000
/* Half of the walsender's MAX_SEND_SIZE. */
#define PACED_BYTES_MAX 65536

/* libpq.h, auth.h, walsender.h: the same from 15 to 18. */
typedef struct
{
	void (*reset)(void);
	int (*flush)(void);
	int (*flush_if_writable)(void);
	bool (*is_send_pending)(void);
	int (*put)(char type, const char *bytes, size_t length);
	void (*put_without_blocking)(char type, const char *bytes, size_t length);
} CommMethods;
extern const CommMethods *PqCommMethods;
extern void (*ClientAuthentication_hook)(void *port, int status);
extern bool am_db_walsender;

static void (*next_authentication)(void *port, int status);
static const CommMethods *unpaced;
static bool is_pause_due;

static void put_paced(char type, const char *bytes, size_t length)
{
	/* CopyData with XLogData. */
	if (type == 'd' && length > 0 && bytes[0] == 'w')
		is_pause_due = length < PACED_BYTES_MAX;
	unpaced->put_without_blocking(type, bytes, length);
}

static int flush_paced(void)
{
	int result = unpaced->flush_if_writable();

	if (result == 0 && is_pause_due && !unpaced->is_send_pending())
	{
		is_pause_due = false;
		usleep(PACING_PAUSE_US);
	}
	return result;
}

static void pace_if_walsender(void *port, int status)
{
	static CommMethods paced;

	if (next_authentication)
		next_authentication(port, status);
	if (!am_walsender || am_db_walsender)
		return;
	unpaced = PqCommMethods;
	paced = *unpaced;
	paced.put_without_blocking = put_paced;
	paced.flush_if_writable = flush_paced;
	PqCommMethods = &paced;
}

static void pace_readers(void)
{
	/* Only a cluster's members have this setting. An instance's commits wait for its standby. */
	if (!GetConfigOption("aurora.members", true, false))
		return;
	next_authentication = ClientAuthentication_hook;
	ClientAuthentication_hook = pace_if_walsender;
}
