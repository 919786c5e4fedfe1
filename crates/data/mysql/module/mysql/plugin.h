/* How a plugin declares itself to MySQL. Held against the programs of 8.0, 8.4 and 9.7. */
typedef struct THD THD;

enum { DAEMON = 3, INFORMATION_SCHEMA = 4, AUTHENTICATION = 7 };
enum { BOOL = 1, TEXT = 5, READ_ONLY = 0x200, NOT_SHOWN = 0x400 };
enum { LICENSE_GPL = 1 };

typedef struct
{
	int flags;
	const char *name;
	const char *comment;
	void *check;
	void (*update)(THD *thd, void *variable, void *at, const void *given);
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
	int (*check_uninstall)(void *of);
	int (*deinit)(void *of);
	unsigned version;
	void *status;
	Variable **variables;
	void *reserved;
	unsigned long flags;
} Plugin;

int _mysql_plugin_interface_version_ = 0x010b;
int _mysql_sizeof_struct_st_plugin_ = sizeof(Plugin);

extern char server_version[];
extern THD *current_thd(void) __asm__("_Z19thd_get_current_thdv");

/* Reads a number and the dot after it. With _GNU_SOURCE, sscanf and strtol of glibc 2.38 are symbols that older roots lack. */
static inline int next_number(const char **text)
{
	int number = 0;

	while (**text >= '0' && **text <= '9')
		number = number * 10 + *(*text)++ - '0';
	if (**text == '.')
		++*text;
	return number;
}

/* Daemons and tables of information_schema must name the server's exact version as that of their interface. */
static inline int exact_interface(void)
{
	const char *text = server_version;
	int major = next_number(&text);
	int minor = next_number(&text);
	int patch = next_number(&text);

	return (major * 10000 + minor * 100 + patch) << 8;
}
