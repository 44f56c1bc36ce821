/* Chooses the folder with the files of this machine's copy, which also decides who runs the job. */
#pragma once

struct buf;

struct folder_facts {
    bool is_named;         /* LARDER_CONFIG_DIR names the user's folder. */
    bool has_users_copy;   /* The user's folder has a copy, which something else runs. */
    bool has_units;        /* The package's units can run this user's copy. */
    bool has_users_server; /* A `larder server` of this user has offered its folder. */
};

/* Returns whether `larder server` has the files, and runs the job. It does no I/O. */
[[nodiscard]] bool offsite_folder_choose_server(const struct folder_facts *facts);

/* Returns that for this machine. The first call decides, and must precede any thread. */
[[nodiscard]] bool offsite_is_supervised(void);
/* Sets `path` to the folder, which may not exist yet. */
void offsite_folder_find(struct buf *path);
