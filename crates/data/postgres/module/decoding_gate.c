/*
 * Keeps logical decoding from running ahead of the synchronous standby.
 *
 * PostgreSQL decodes what the primary has flushed. After a failover a consumer could so hold changes that never happened,
 * and a position beyond the fork: the new primary would pass over its own commits up to that position. So each record waits,
 * as a commit does, before it is decoded. That covers walsenders and the SQL functions, every plugin, and keepalives.
 *
 * Comes after backend.h. What is used of the server's headers is the same from 15 to 18.
 */
#include <signal.h>

typedef uint64_t Lsn;

/* xlog_internal.h, decode.h */
typedef struct
{
	Lsn start;
	Lsn end;
	void *reader;
} Record;
typedef void (*Decode)(void *context, Record *record);
typedef struct
{
	const char *name;
	void (*others[6])(void);
	Decode decode;
} ResourceManager;
extern ResourceManager RmgrTable[];
extern void LogicalDecodingProcessRecord(void *context, void *reader);

/* xlog.h, xact.h, syncrep.h, miscadmin.h */
#define WAL_LEVEL_LOGICAL 2
#define SYNCHRONOUS_COMMIT_ON 3
extern int wal_level;
extern int synchronous_commit;
extern bool RecoveryInProgress(void);
extern Lsn GetFlushRecPtr(void *timeline);
extern void assign_synchronous_commit(int level, void *extra);
extern void SyncRepWaitForLSN(Lsn position, bool is_commit);
extern volatile sig_atomic_t ProcDiePending;
extern void ProcessInterrupts(void);

/* commit_guard.c: a cancel would end the wait as if the standby had answered. */
static void hold(void);
static void let_go(void);

/* The standby has the log up to here, or gets it before it may be promoted. */
static Lsn safe_up_to;

/* Waits until the standby has all that is flushed here, whatever the session's synchronous_commit says. */
static void wait_for_standby(void)
{
	int asked = synchronous_commit;
	Lsn flushed = GetFlushRecPtr(NULL);

	hold();
	synchronous_commit = SYNCHRONOUS_COMMIT_ON;
	assign_synchronous_commit(synchronous_commit, NULL);
	SyncRepWaitForLSN(flushed, false);
	synchronous_commit = asked;
	assign_synchronous_commit(asked, NULL);
	let_go();
	/* Termination ends the wait too. */
	if (ProcDiePending)
		ProcessInterrupts();
	safe_up_to = flushed;
}

/* rmgrlist.h: the built-in resource managers. */
#define EACH_MANAGER(DO) \
	DO(0) DO(1) DO(2) DO(3) DO(4) DO(5) DO(6) DO(7) DO(8) DO(9) DO(10) DO(11) DO(12) DO(13) DO(14) DO(15) DO(16) DO(17) \
	DO(18) DO(19) DO(20) DO(21)
#define MANAGERS 22

static Decode own_decode[MANAGERS];

static void pass_gate(int manager, void *context, Record *record)
{
	Decode gate = RmgrTable[manager].decode;

	if (record->end > safe_up_to && !RecoveryInProgress())
		wait_for_standby();
	if (own_decode[manager])
	{
		own_decode[manager](context, record);
		return;
	}
	/* Of a record that nobody decodes the server only notes the transaction. What it did before it came here can be repeated. */
	RmgrTable[manager].decode = NULL;
	LogicalDecodingProcessRecord(context, record->reader);
	RmgrTable[manager].decode = gate;
}

#define DEFINE_GATE(manager) \
	static void gate_##manager(void *context, Record *record) { pass_gate(manager, context, record); }
EACH_MANAGER(DEFINE_GATE)

static void install_gates(void)
{
#define INSTALL_GATE(manager) \
	own_decode[manager] = RmgrTable[manager].decode; \
	RmgrTable[manager].decode = gate_##manager;
	EACH_MANAGER(INSTALL_GATE)
}
