/* The layout in which MariaDB expects a plugin's declaration. */
typedef struct THD THD;

enum { AUDIT = 5, AUTHENTICATION = 7 };
enum { BOOL = 1, TEXT = 5, READ_ONLY = 0x200, NO_VARIABLE = 0x400 };
enum { LICENSE_GPL = 1, STABLE = 5 };

typedef struct
{
	int flags;
	const char *name;
	const char *comment;
	void *check;
	void *update;
	void *value;
	const char *initial;
} Variable;

typedef struct
{
	int type;
	const void *about;
	const char *name;
	const char *author;
	const char *description;
	int license;
	int (*init)(void *of);
	int (*deinit)(void *of);
	unsigned version;
	void *status;
	Variable **variables;
	const char *version_text;
	unsigned maturity;
} Plugin;
