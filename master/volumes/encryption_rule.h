/* Decides how an object is stored that must be encrypted, because its upload asks for AES256, or
 * because its bucket has default encryption. */
#pragma once

/* Whether the store's key may encrypt (store_key.h). */
enum key_use { KEY_USE_UNKNOWN, KEY_USE_POSSIBLE, KEY_USE_IMPOSSIBLE };

struct encryption_facts {
    bool is_requested; /* The upload itself asks for encryption, and not only its bucket. */
    bool has_key_ring; /* The store has begun to use its key. */
    enum key_use key_use;
    /* Whether a volume is known to have --encrypted-disks, and whether one is known to lack it. */
    bool any_declared, any_undeclared;
    bool allows_unencrypted;
};

enum encryption_choice {
    ENCRYPT_WITH_KEY,
    ENCRYPT_NOTHING, /* The disks encrypt the object, or the operator accepts that they do not. */
    ENCRYPT_LATER,   /* The master must learn more first. */
    ENCRYPT_REFUSED
};

[[nodiscard]] enum encryption_choice encryption_choose(const struct encryption_facts *facts);
