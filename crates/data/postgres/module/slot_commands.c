/*
 * Two commands for the administrator that set a slot's positions, which SQL cannot. A standby takes them too.
 *
 *   DO LANGUAGE quorate_slots 'hold NAME CATALOG_XMIN RESTART_LSN'
 *     Creates or moves a slot that only keeps something. 0 keeps nothing. With a position it is a logical slot, since only
 *     those keep the files in pg_logical.
 *   DO LANGUAGE quorate_slots 'restore NAME CATALOG_XMIN RESTART_LSN CONFIRMED_LSN STATE'
 *     Creates a logical slot from the state file of another server of this major version, in hex, at these positions.
 *
 * There is no such language: a function would put a path of this host into a catalog that other hosts share.
 * Comes after decoding_gate.c. What is used of slot.h lies at the same places from 15 to 18.
 */
#include <inttypes.h>

#define SLOT_COMMAND "DO LANGUAGE quorate_slots '"

/* slot.h: ReplicationSlotPersistentData, and the beginning of ReplicationSlot. */
typedef struct
{
	char name[64];
	Oid database;
	int persistency;
	uint32_t xmin;
	uint32_t catalog_xmin;
	Lsn restart;
	uint64_t invalidated;
	Lsn confirmed;
	char options[80];
} SlotData;
typedef struct
{
#if defined(__x86_64__)
	unsigned char lock;
#else
	int lock;
#endif
	bool in_use;
	int active_pid;
	bool just_dirtied;
	bool dirty;
	uint32_t effective_xmin;
	uint32_t effective_catalog_xmin;
	SlotData data;
} Slot;
/* slot.c: ReplicationSlotOnDisk. */
typedef struct
{
	uint32_t magic, checksum, version, length;
	SlotData data;
} SlotFile;
#define RS_EPHEMERAL 1

extern Slot *MyReplicationSlot;
/* Earlier versions have fewer of the last arguments, and pass over the others. */
extern void ReplicationSlotCreate(const char *name, bool is_logical, int persistency, bool, bool, bool);
extern void ReplicationSlotAcquire(const char *name, bool without_waiting, bool);
extern Slot *SearchNamedReplicationSlot(const char *name, bool takes_lock);
extern void ReplicationSlotMarkDirty(void);
extern void ReplicationSlotSave(void);
extern void ReplicationSlotPersist(void);
extern void ReplicationSlotRelease(void);
extern void ReplicationSlotsComputeRequiredXmin(bool is_locked);
extern void ReplicationSlotsComputeRequiredLSN(void);

static void refuse_slot_command(const char *why)
{
	errstart(ERROR, NULL);
	errmsg("the slot cannot be set: %s", why);
	errfinish(__FILE__, __LINE__, __func__);
}

/* The slot that this backend has acquired. Nothing is written to one that is laid out otherwise than is declared here. */
static Slot *own_slot(const char *name)
{
	if (MyReplicationSlot->active_pid != getpid() || strcmp(MyReplicationSlot->data.name, name) != 0)
		refuse_slot_command("this server's slots have an unknown layout");
	return MyReplicationSlot;
}

/* Until it is saved here, a slot that was just created goes away with an error or a crash. */
static void settle_slot(Slot *slot, uint32_t catalog_xmin, Lsn restart)
{
	slot->data.catalog_xmin = catalog_xmin;
	slot->effective_catalog_xmin = catalog_xmin;
	slot->data.restart = restart;
	ReplicationSlotMarkDirty();
	if (slot->data.persistency == RS_EPHEMERAL)
		ReplicationSlotPersist();
	else
		ReplicationSlotSave();
	ReplicationSlotsComputeRequiredXmin(false);
	ReplicationSlotsComputeRequiredLSN();
	ReplicationSlotRelease();
}

static void hold_slot(const char *name, uint32_t catalog_xmin, Lsn restart)
{
	if (SearchNamedReplicationSlot(name, true))
		ReplicationSlotAcquire(name, true, true);
	else
		ReplicationSlotCreate(name, restart != 0, RS_EPHEMERAL, false, false, false);
	settle_slot(own_slot(name), catalog_xmin, restart);
}

static void restore_slot(const char *name, uint32_t catalog_xmin, Lsn restart, Lsn confirmed, const char *hex)
{
	SlotFile file;
	Slot *slot;

	if (strspn(hex, "0123456789abcdef") != 2 * sizeof(file))
		refuse_slot_command("its state has an unknown size");
	for (size_t i = 0; i < sizeof(file); i++)
		sscanf(hex + 2 * i, "%2hhx", (unsigned char *) &file + i);
	if (file.length != sizeof(file.data) || strncmp(file.data.name, name, sizeof(file.data.name)) != 0)
		refuse_slot_command("its state has an unknown layout");
	ReplicationSlotCreate(name, true, RS_EPHEMERAL, false, false, false);
	slot = own_slot(name);
	slot->data.database = file.data.database;
	slot->data.confirmed = confirmed;
	memcpy(slot->data.options, file.data.options, sizeof(file.data.options));
	settle_slot(slot, catalog_xmin, restart);
}

/* False for any other statement, and for any other user. */
static bool run_slot_command(const char *text)
{
	char name[64];
	uint32_t catalog_xmin;
	Lsn restart, confirmed;
	int state_at = 0;

	if (strncmp(text, SLOT_COMMAND, strlen(SLOT_COMMAND)) != 0 || GetSessionUserId() != ADMINISTRATOR)
		return false;
	if (wal_level < WAL_LEVEL_LOGICAL)
		refuse_slot_command("rds.logical_replication is off");
	text += strlen(SLOT_COMMAND);
	if (sscanf(text, "hold %63s %" SCNu32 " %" SCNu64, name, &catalog_xmin, &restart) == 3)
		hold_slot(name, catalog_xmin, restart);
	else if (sscanf(text, "restore %63s %" SCNu32 " %" SCNu64 " %" SCNu64 " %n", name, &catalog_xmin, &restart, &confirmed,
					&state_at) == 4)
		restore_slot(name, catalog_xmin, restart, confirmed, text + state_at);
	else
		refuse_slot_command("the command is unknown");
	return true;
}
