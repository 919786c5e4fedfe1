/*
 * Keeps an applier from looking for a row through a spatial index, where it finds none and stops (error 1032).
 *
 * In a table without a primary key it takes any index that claims HA_READ_NEXT. InnoDB's spatial indexes do, and are its only ones
 * that cannot also be read backwards. The optimizer does not ask for that flag.
 */
#include "../virtual_functions.h"

enum { HA_READ_NEXT = 1, HA_READ_PREV = 2 };

static unsigned long (*next_index_flags)(const void *handler, unsigned index, unsigned part, _Bool all_parts);

static unsigned long index_flags(const void *handler, unsigned index, unsigned part, _Bool all_parts)
{
	unsigned long flags = next_index_flags(handler, index, part, all_parts);

	return flags & HA_READ_PREV ? flags : flags & ~HA_READ_NEXT;
}

__attribute__((constructor)) static void hide_spatial_indexes(void)
{
	void **entry = entry_of("_ZTV11ha_innobase", "_ZNK11ha_innobase11index_flagsEjjb");

	if (!entry)
		return;
	next_index_flags = *entry;
	*entry = index_flags;
}
