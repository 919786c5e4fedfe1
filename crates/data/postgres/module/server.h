/*
 * What every module of ours tells the server about itself. The server's own headers are not at hand where modules are
 * built: each module declares what it uses. PG_MAJOR is the server's version, as in 15.
 */
#include <stdbool.h>
#include <stddef.h>

/* fmgr.h: a server refuses a module whose block differs from its own. */
typedef struct
{
	int len;
	int version;
	int func_max_args;
	int index_max_keys;
	int name_data_len;
	int float8_by_value;
	char abi_extra[32];
#if PG_MAJOR >= 18
	const char *name;
	const char *module_version;
#endif
} MagicBlock;

const MagicBlock *Pg_magic_func(void);
const MagicBlock *Pg_magic_func(void)
{
	static const MagicBlock block = {
		.len = sizeof(MagicBlock),
		.version = PG_MAJOR * 100,
		.func_max_args = 100,
		.index_max_keys = 32,
		.name_data_len = 64,
		.float8_by_value = sizeof(void *) >= 8,
		.abi_extra = "PostgreSQL",
	};
	return &block;
}

/* utility.h: a hook around every statement that is no query. Everything that a module does not look at is only handed on. */
typedef void (*Utility)(void *statement, const char *text, bool read_only, int context,
						void *parameters, void *environment, void *receiver, void *completion);
extern Utility ProcessUtility_hook;
extern void standard_ProcessUtility(void *, const char *, bool, int, void *, void *, void *, void *);

void _PG_init(void);
