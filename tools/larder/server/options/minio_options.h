/*
 * Lets MinIO's variables for CORS, the domain and the server's URL stand in for shared options
 * (settings/shared.h) that this start was not given.
 *
 * Releases before 1.2.0 ignored these variables, and an upgrade must not change what a store
 * allows. They therefore apply only if the record has had `minio_options` since the store's
 * creation.
 */
#pragma once

struct machine;

/* Call this after own_files_read() and root_key_choose(). It warns about whatever it does not
 * apply. */
void minio_options_apply(struct machine *machine);
