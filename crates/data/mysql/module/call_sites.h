/*
 * Redirects a server's calls of one of its own functions. The linker has bound them, so a preloaded symbol would not be used.
 *
 * Only the 32-bit displacements of direct calls and jumps change. The function itself stays, and is still callable by its address.
 * It must be too large to have been inlined. x86-64 only.
 */
#include <dlfcn.h>
#include <link.h>
#include <stdint.h>
#include <string.h>
#include <sys/mman.h>

typedef struct
{
	void *from;
	void *to;
	int sites;
	int is_optional;
} Redirect;

typedef struct
{
	unsigned char *start;
	size_t bytes;
} Code;

enum { PAGE = 4096, CALL = 0xE8, JUMP = 0xE9, CALL_BYTES = 5, STUB_BYTES = 16 };

/* The program is the first object. */
static int find_code(struct dl_phdr_info *program, size_t size, void *found)
{
	for (const ElfW(Phdr) *part = program->dlpi_phdr; part < program->dlpi_phdr + program->dlpi_phnum; part++)
		if (part->p_type == PT_LOAD && (part->p_flags & PF_X) && part->p_memsz > ((Code *) found)->bytes)
		{
			uintptr_t start = program->dlpi_addr + part->p_vaddr;

			*(Code *) found = (Code){(unsigned char *) (start & -PAGE), part->p_memsz + start % PAGE};
		}
	return 1;
}

/* A displacement does not reach this module, so calls go through stubs in a page just below the program. */
static unsigned char *make_stubs(Code code, const Redirect *all, int count)
{
	for (uintptr_t below = 1 << 20; below < 1 << 30 && below < (uintptr_t) code.start; below += 1 << 20)
	{
		unsigned char *stubs = mmap(code.start - below, PAGE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED_NOREPLACE, -1, 0);

		if (stubs != code.start - below)
			continue;
		for (int at = 0; at < count; at++)
		{
			/* jmp *0(%rip) */
			memcpy(stubs + at * STUB_BYTES, "\xFF\x25\0\0\0\0", 6);
			memcpy(stubs + at * STUB_BYTES + 6, &all[at].to, sizeof(void *));
		}
		return mprotect(stubs, PAGE, PROT_READ | PROT_EXEC) == 0 ? stubs : NULL;
	}
	return NULL;
}

static void redirect_opcode(Code code, int opcode, const unsigned char *stubs, Redirect *all, int count)
{
	unsigned char *end = code.start + code.bytes - CALL_BYTES;

	for (unsigned char *site = code.start; (site = memchr(site, opcode, end - site)) != NULL; site++)
	{
		int32_t distance;

		memcpy(&distance, site + 1, sizeof distance);
		for (int at = 0; at < count; at++)
			if (site + CALL_BYTES + distance == all[at].from)
			{
				distance = stubs + at * STUB_BYTES - (site + CALL_BYTES);
				memcpy(site + 1, &distance, sizeof distance);
				all[at].sites++;
				break;
			}
	}
}

/* False unless each function that is not optional had a caller. No thread may be in those callers yet. */
static int redirect_calls(Redirect *all, int count)
{
	Code code = {NULL, 0};

#ifdef __x86_64__
	dl_iterate_phdr(find_code, &code);
#endif
	unsigned char *stubs = make_stubs(code, all, count);

	if (!stubs || mprotect(code.start, code.bytes, PROT_READ | PROT_WRITE | PROT_EXEC) != 0)
		return 0;
	redirect_opcode(code, CALL, stubs, all, count);
	redirect_opcode(code, JUMP, stubs, all, count);
	for (int at = 0; at < count; at++)
		if (all[at].sites == 0 && !all[at].is_optional)
			return 0;
	return mprotect(code.start, code.bytes, PROT_READ | PROT_EXEC) == 0;
}
