/* Puts a crypt remote in front of TARGET, and recognizes a wrong passphrase. */
#include "tools/larder/offsite/target_encryption.h"

#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/alloc.h"
#include "tools/larder/offsite/target_files.h"
#include "tools/larder/server/processes/child.h"
#include "tools/larder/service/service.h"
#include "tools/larder/terminal/output.h"

#define REMOTE         "larderencrypted:"
#define REMOTE_SETTING "RCLONE_CONFIG_LARDERENCRYPTED_"

static const unsigned char offsite_encrypted_readme[] = {
#embed "target_encrypted.txt"
};

/* Appends the form in which rclone accepts a password. The passphrase travels on standard input,
 * because other users can see a command's arguments. */
static bool obscure(const char *passphrase, struct buf *obscured)
{
    SCOPED_BUF input = {};
    buf_addf(&input, "%s\n", passphrase);

    struct child command = {};
    child_set_path(&command, "rclone", "rclone");
    child_add(&command, "obscure");
    child_add(&command, "-");
    if (!service_run(NULL, &command, &input, obscured) || !obscured->len) {
        output_error("cannot pass the passphrase to rclone. Check that 'rclone version' works");
        return false;
    }

    buf_truncate(obscured, strcspn(buf_text(obscured), "\n"));
    return true;
}

bool target_encryption_begin(struct offsite_target *target, const char *passphrase)
{
    SCOPED_BUF obscured = {}, folder = {};
    if (!obscure(passphrase, &obscured))
        return false;

    /* The defaults are spelt out, so that no variable RCLONE_CRYPT_... can change the format. */
    const char *settings[][2] = {
        {REMOTE_SETTING "TYPE", "crypt"},
        {REMOTE_SETTING "REMOTE",
         offsite_target_join(target->location.data, OFFSITE_ENCRYPTED, &folder)},
        {REMOTE_SETTING "PASSWORD", buf_text(&obscured)},
        {REMOTE_SETTING "PASSWORD2", ""},
        {REMOTE_SETTING "FILENAME_ENCRYPTION", "standard"},
        {REMOTE_SETTING "FILENAME_ENCODING", "base32"},
        {REMOTE_SETTING "DIRECTORY_NAME_ENCRYPTION", "true"},
        {REMOTE_SETTING "NO_DATA_ENCRYPTION", "false"},
    };
    for (size_t i = 0; i < countof(settings); i++)
        if (setenv(settings[i][0], settings[i][1], 1))
            out_of_memory();

    buf_clear(&target->path);
    buf_adds(&target->path, REMOTE);
    buf_assign(&target->crypt, &target->path);
    return true;
}

static void note_name(void *is_used, const char *)
{
    *(bool *)is_used = true;
}

/* With a wrong passphrase, a crypt remote seems to be empty, so this lists the folder below it. */
bool target_encryption_check_unused(const struct offsite_target *target)
{
    SCOPED_BUF folder = {};
    bool is_used = false;
    offsite_target_join(target->location.data, OFFSITE_ENCRYPTED, &folder);
    if (!offsite_target_list_top(buf_text(&folder), note_name, &is_used))
        return false;

    if (is_used)
        output_error("cannot decrypt TARGET, because the passphrase is wrong. Use "
                     "--passphrase-file with the passphrase of this copy's first setup");
    return !is_used;
}

bool target_encryption_write_readme(const struct offsite_target *target)
{
    SCOPED_BUF text = {};
    buf_add(&text, offsite_encrypted_readme, sizeof offsite_encrypted_readme);

    /* This struct only borrows the paths. */
    const struct offsite_target plain = {.path = target->location, .base = target->base};
    return offsite_target_put(&plain, OFFSITE_README, &text);
}
