/* Extracts the payload's members into a directory, or compares them with existing files. */
#ifndef WALRUS_UNPACK_H
#define WALRUS_UNPACK_H

#include "payload.h"

/* Writes all members into an empty directory. Returns 0 or an errno. */
int unpack_write(int folder, const struct payload *payload);

/* Returns 0 if the directory's files match the payload exactly, otherwise an errno. */
int unpack_compare(int folder, const struct payload *payload);

/* Whether the files were written or verified since the last boot. */
int unpack_is_of_this_boot(int folder);

/* Records that the files were written or verified in this boot. On failure, the next start verifies them again. */
void unpack_mark_boot(int folder);

#endif
