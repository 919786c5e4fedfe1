/* Finds entries in a server's tables of virtual functions, so that a module can replace them. */
#include <dlfcn.h>
#include <link.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

/* The entry of a virtual function, made writable. Its page may hold variables too, so it stays so. */
static void **entry_of(const char *table_name, const char *function_name)
{
	void **table = dlsym(RTLD_DEFAULT, table_name), *function = dlsym(RTLD_DEFAULT, function_name);
	const uintptr_t page = sysconf(_SC_PAGESIZE);
	const ElfW(Sym) *symbol = NULL;
	Dl_info info;

	if (!table || !function || !dladdr1(table, &info, (void **) &symbol, RTLD_DL_SYMENT) || !symbol)
		return NULL;
	for (void **entry = table; entry < table + symbol->st_size / sizeof *table; entry++)
		if (*entry == function)
			return mprotect((void *) ((uintptr_t) entry & -page), page, PROT_READ | PROT_WRITE) == 0 ? entry : NULL;
	return NULL;
}
