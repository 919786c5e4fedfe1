/*
 * What the modules use of the server: the same from 15 to 18, but for PlannedStmt. Comes after server.h.
 */
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

/* postgres.h, postgres_ext.h */
typedef unsigned int Oid;
typedef uintptr_t Datum;

/* catalog/pg_authid.dat: the role that initdb makes, here the administrator. */
#define ADMINISTRATOR 10

/* miscadmin.h, superuser.c, acl.h */
#define SECURITY_LOCAL_USERID_CHANGE 1
extern Oid GetUserId(void);
extern Oid GetSessionUserId(void);
extern Oid GetOuterUserId(void);
extern void GetUserIdAndSecContext(Oid *user, int *context);
extern void SetUserIdAndSecContext(Oid user, int context);
extern bool InSecurityRestrictedOperation(void);
extern bool superuser(void);
extern bool superuser_arg(Oid role);
extern bool has_privs_of_role(Oid member, Oid role);
extern Oid get_role_oid(const char *name, bool missing_ok);
extern char *GetUserNameFromId(Oid role, bool missing_ok);

/* elog.h: an error ends the statement, and control does not come back. A state is five characters of six bits. */
#define WARNING 19
#define ERROR 21
#define STATE(a, b, c, d, e) \
	(((a) - '0') | ((b) - '0') << 6 | ((c) - '0') << 12 | ((d) - '0') << 18 | ((e) - '0') << 24)
extern bool errstart(int level, const char *domain);
extern int errcode(int state);
extern int errmsg(const char *format, ...);
extern int errhint(const char *format, ...);
extern void errfinish(const char *file, int line, const char *function);

/* objectaccess.h */
typedef void (*AccessHook)(int access, Oid catalog, Oid object, int part, void *arg);
#define OAT_FUNCTION_EXECUTE 4
extern AccessHook object_access_hook;

/* guc.h */
#define PGC_INTERNAL 0
#define PGC_POSTMASTER 1
#define PGC_SIGHUP 2
#define PGC_USERSET 6
#define PGC_S_DYNAMIC_DEFAULT 1
#define PGC_S_SESSION 13
#define GUC_ACTION_SAVE 2
extern int NewGUCNestLevel(void);
extern void AtEOXact_GUC(bool is_commit, int level);
extern int set_config_option(const char *name, const char *value, int context, int source, int action,
							 bool change, int level, bool is_reload);
extern void SetConfigOption(const char *name, const char *value, int context, int source);
extern void DefineCustomBoolVariable(const char *name, const char *short_text, const char *long_text, bool *value,
									 bool boot_value, int context, int flags, void *check, void *assign, void *show);
extern void DefineCustomStringVariable(const char *name, const char *short_text, const char *long_text,
									   char **value, const char *boot_value, int context, int flags,
									   void *check, void *assign, const char *(*show)(void));

/* builtins.h, palloc.h */
extern char *psprintf(const char *format, ...);
extern char *quote_literal_cstr(const char *text);
