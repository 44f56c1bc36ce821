/* Decides whether `larder offsite setup` may use a TARGET, and which job may write to it. It does
 * no I/O. */
#pragma once

enum target_marker {
    MARKER_NONE,
    MARKER_LOST, /* TARGET has a copy's lists, but no marker. */
    MARKER_OF_STORE,
    MARKER_OF_OTHER_STORE
};

struct target_facts {
    enum target_marker marker;
    bool is_mirror;     /* The marker says so. */
    bool is_configured; /* An earlier setup on this machine has written a marker there. */
    /* These describe the top of TARGET. A stray folder has the name of no bucket in the store. */
    bool has_files, has_folders, has_stray_folders;
    bool is_store_empty;
    bool takes_over; /* --take-over was given. */
};

enum target_verdict {
    TARGET_USABLE,
    TARGET_VANISHED,        /* TARGET is empty, although this machine has copied to it. */
    TARGET_HAS_OTHER_FILES, /* They would pass for deleted objects, and expire. */
    TARGET_AWAITS_RESTORE,  /* The store is empty, and TARGET may have a copy of a lost one. */
    TARGET_OF_OTHER_STORE,
    TARGET_OF_UNKNOWN_STORE,
    TARGET_MADE_BY_HAND /* It has no marker, but only folders with the names of buckets. */
};

enum target_verdict target_rules_judge(const struct target_facts *facts);

/* Returns whether the job with the ID `job` may write to a TARGET whose marker names `marked`. A
 * marker of release 1.7.0 or earlier names no job, so the first job that runs adds its own ID. */
bool target_rules_admit(const char *marked, const char *job);
