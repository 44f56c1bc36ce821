/*
 * Implements `larder decrypt`, which reads an encrypted object from its files, one frame at a time.
 * A *frame* is a piece of the object that is encrypted and authenticated on its own. The object's
 * *label* is an attribute that vouches for its key, its name and, after a multipart upload, the
 * *layout* of its parts. See larder-files(5), 'Encrypted objects'.
 *
 * The object's name is part of the frames' keys, so the first frame shows which name is right.
 */
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/text.h"
#include "common/encryption/cipher_label.h"
#include "common/encryption/frames.h"
#include "common/store_key/key_ring.h"
#include "tools/larder/recovery/ciphertext.h"
#include "tools/larder/server/security/ring_file.h"
#include "tools/larder/server/security/root_key.h"
#include "tools/larder/terminal/arguments.h"
#include "tools/larder/terminal/commands.h"
#include "tools/larder/terminal/destination.h"
#include "tools/larder/terminal/interrupt.h"
#include "tools/larder/terminal/key_file.h"
#include "tools/larder/terminal/output.h"

struct decrypt {
    char *name_option, *label_option, *output_option, *dir_option;
    struct client_key
        key;         /* The client's encryption key, or the store's key that is being tried. */
    struct key name; /* The object's name, or the candidate that is being tried. */
    bool has_label;
    struct cipher_label label;
    uint64_t layout_size; /* The size of the plain text according to the label's layout. */
    struct ciphertext input;
    struct destination output;
    struct frames *frames;
    struct buf parts;       /* The part numbers so far, as text. */
    struct frame_head head; /* The parsed head of `frame`. */
    /* The current frame, which is decrypted in place, and a copy on which names are tried. */
    unsigned char frame[FRAME_MAX], trial[FRAME_MAX];
};

static const char incomplete[] = "the object is incomplete. Try another replica";
static const char bad_label[] =
    "its label is corrupt, or belongs to other data. Try another replica, or --label none";

/* Prints why the current file cannot be decrypted, unless reading it has failed, and returns
 * false. */
static bool fail(const struct decrypt *job, const char *why)
{
    if (!job->input.failed)
        output_file_error("could not decrypt", job->input.paths[job->input.opened - 1], why);
    return false;
}

/* What read_frame() has found. FOUND_OTHER is a read error, or bytes that do not begin a frame. */
enum found { FOUND_FRAME, FOUND_END, FOUND_CUT_FRAME, FOUND_OTHER };

static enum found read_frame(struct decrypt *job)
{
    size_t len = ciphertext_read(&job->input, job->frame, FRAME_HEAD);
    if (len < FRAME_HEAD || !frame_read_head(&job->head, job->frame))
        return len || job->input.failed ? FOUND_OTHER : FOUND_END;

    len = job->head.length + FRAME_TAG;
    size_t got = ciphertext_read(&job->input, job->frame + FRAME_HEAD, len);
    return got == len ? FOUND_FRAME : FOUND_CUT_FRAME;
}

static bool read_label(struct decrypt *job)
{
    const char *text =
        job->label_option ? text_trim(job->label_option) : ciphertext_label(&job->input);
    job->has_label = text && !text_is_one_of("none", text);
    if (job->has_label && !cipher_label_parse(&job->label, text))
        return fail(
            job,
            job->label_option
                ? "--label must be 'none', or a label's whole value, which begins with '1 ' or '2 '"
                : bad_label);
    return true;
}

/*
 * Returns whether `job->name` is the object's name. Without a label, it tries to decrypt a copy of
 * the first frame with that name.
 */
static bool name_fits(void *arg)
{
    struct decrypt *job = arg;
    if (job->has_label)
        return cipher_label_has_name(&job->label, &job->name);

    struct frames *frames = frames_new(&job->key, &job->name, job->head.id);
    bool fits = false;
    if (frames) {
        memcpy(job->trial, job->frame, FRAME_MAX);
        fits = frames_open(frames, job->trial);
    }
    frames_free(frames);
    return fits;
}

/* Finds the object's name in the file's path, unless --name gives it. It tries the path as it was
 * typed and then the real path, because a bucket's directory may be a symbolic link. */
static bool find_name(struct decrypt *job)
{
    char path[PATH_MAX];
    if (job->name_option)
        return name_fits(job);

    (void)snprintf(path, sizeof path, "/%s", job->input.paths[0]);
    if (ciphertext_find_name(path, &job->name, name_fits, job))
        return true;

    if (!realpath(job->input.paths[0], path))
        return false;
    return ciphertext_find_name(path, &job->name, name_fits, job);
}

/* Finds the object's name, and with --dir also its key. Without a label, it tries every key. */
static bool find_key_and_name(struct decrypt *job)
{
    const struct key_ring *ring = key_ring_of_process();
    if (!job->dir_option)
        return find_name(job);

    for (size_t i = 0; i < ring->count; i++) {
        job->key = ring->keys[i];
        bool may_fit =
            !job->has_label || !memcmp(job->key.id, job->label.key_id, sizeof job->key.id);
        if (may_fit && find_name(job))
            return true;
    }
    return false;
}

/* Checks that the command line gives the kind of key that the label asks for. */
static bool check_key_kind(const struct decrypt *job)
{
    if (job->label.has_store_key && !job->dir_option)
        return fail(job,
                    "it is encrypted with the store's key. Put the root password into KEYFILE, "
                    "and name a data directory of the store with --dir");
    if (!job->label.has_store_key && job->dir_option)
        return fail(
            job, "it is encrypted with a client's key. Put that into KEYFILE, and leave out --dir");
    if (job->dir_option && !key_ring_find(key_ring_of_process(), job->label.key_id))
        return fail(job, "that directory lacks its key. Try a disk that the store has used later");
    return true;
}

/* Verifies the label, and makes the frames follow its layout. */
static bool apply_label(struct decrypt *job)
{
    enum cipher_verdict verdict = cipher_label_verify(&job->label, &job->key, &job->name);
    struct frame_span span = {.cursor.runs = job->label.layout};
    if (verdict == CIPHER_OTHER_KEY)
        return fail(job, "its label shows that it was encrypted with another key");
    if (verdict != CIPHER_VALID || memcmp(job->label.id, job->head.id, OBJECT_ID_SIZE) != 0)
        return fail(job, bad_label);

    /* The label of a multipart upload, whose frames have part numbers, must have a layout. */
    if (!job->label.layout && job->head.part)
        return fail(job, bad_label);
    if (!job->label.layout)
        return true;

    if (!decimal_next(&span.cursor.runs, &job->layout_size) || !segments_next(&span.cursor))
        return fail(job, bad_label);
    frames_expect(job->frames, &span);
    return true;
}

/* Reads the first frame, and checks the key, the name and the label. */
static bool begin(struct decrypt *job)
{
    enum found found = read_frame(job);
    if (found != FOUND_FRAME)
        return fail(job, found == FOUND_CUT_FRAME ? incomplete
                                                  : "it does not begin like an encrypted object");

    if (!read_label(job))
        return false;
    if (job->has_label && !check_key_kind(job))
        return false;
    if (!find_key_and_name(job))
        return fail(
            job,
            job->has_label
                ? "its label is for another name. Give the original name with --name BUCKET/NAME"
                : "the key or the name is wrong, or the file is corrupt. Check the key, and give "
                  "the original name with --name BUCKET/NAME");

    job->frames = frames_new(&job->key, &job->name, job->head.id);
    return !job->has_label || apply_label(job);
}

/*
 * Decrypts and writes all frames, starting with the one that begin() has read. It then checks that
 * the object is complete, and that nothing follows it.
 */
static bool copy_frames(struct decrypt *job)
{
    enum found found = FOUND_FRAME;
    for (; found == FOUND_FRAME && frames_open(job->frames, job->frame); found = read_frame(job)) {
        bool is_written =
            destination_write(&job->output, (char *)job->frame + FRAME_HEAD, job->head.length);
        if (interrupt_seen())
            return fail(job, "interrupted");
        if (!is_written)
            return false;

        if (job->head.is_last && job->head.part)
            buf_addf(&job->parts, " %u", job->head.part);
    }

    if (!frames_may_end(job->frames))
        return fail(job, found == FOUND_END || found == FOUND_CUT_FRAME
                             ? incomplete
                             : "it is corrupt or has been altered. Try another replica");
    if (found != FOUND_END)
        return fail(job, "it continues with bytes that are corrupt or not part of the object. Name "
                         "only one replica, or try another");
    if (job->label.layout && job->output.written != job->layout_size)
        return fail(job, bad_label);
    return true;
}

/* Refuses a terminal, and an output that would replace the key or the ciphertext. */
static bool open_output(struct decrypt *job, char *const *args, int count)
{
    const char *path = job->output_option ? job->output_option : "-";
    struct stat output, input;
    for (int i = 0; i < count; i++)
        if (!stat(path, &output) && !stat(args[i], &input) && output.st_dev == input.st_dev &&
            output.st_ino == input.st_ino) {
            output_file_error("will not overwrite", path, "it is also an input");
            return false;
        }

    (void)umask(S_IRWXG | S_IRWXO); /* Only its owner may read a new file with plain text. */
    if (!destination_open(&job->output, path, AT_FDCWD, NULL))
        return false;
    if (isatty(job->output.fd))
        return fail(job, "the output is a terminal. Use -o FILE, or a pipe");
    return true;
}

/* The caller closes the input and the output, even after a failure. */
static bool decrypt_files(struct decrypt *job, char *const *args, int count)
{
    if (!ciphertext_open(&job->input, args + 1, count - 1))
        return false;
    if (!begin(job))
        return false;
    if (!open_output(job, args, count))
        return false;
    if (!copy_frames(job))
        return false;
    return destination_finish(&job->output);
}

static bool read_keys(struct decrypt *job, const char *path)
{
    SCOPED_BUF password = {};
    if (!job->dir_option)
        return key_file_read(&job->key, path);
    return root_key_read_password(path, &password) &&
           ring_file_open_directory(job->dir_option, buf_text(&password), key_ring_of_process());
}

static int decrypt(void *arg, char *const *args, int count)
{
    struct decrypt *job = arg;
    const char *name = job->name_option;
    if (name && text_after_prefix(name, "s3://"))
        name += strlen("s3://");
    if (name && !arguments_key(name, false, &job->name))
        return EXIT_TROUBLE;
    if (!read_keys(job, args[0]))
        return EXIT_TROUBLE;

    interrupt_watch();
    bool ok = decrypt_files(job, args, count);

    if (ok && !job->has_label && job->head.part)
        output_error("completeness is unverified, because only the label shows whether whole parts "
                     "are missing. Give --label, or check these figures: %" PRIu64
                     " bytes, parts%s",
                     job->output.written, buf_text(&job->parts));

    destination_close(&job->output);
    ciphertext_close(&job->input);
    frames_free(job->frames);
    buf_free(&job->parts);
    return ok ? EXIT_OK : EXIT_FAILED;
}

static const char summary[] =
    "Decrypts one object without a store. For an object with a client's key (SSE-C), KEYFILE\n"
    "contains the key's 32 bytes, either raw, in base64 or in hex. For an object with the store's\n"
    "key, it contains the root password, and --dir names any data directory of the store.\n\n"
    "FILE is a replica, a copy from 'larder follow', or standard input ('-'). For an\n"
    "erasure-coded object, name all its data fragments, in any order.\n\n"
    "Every byte is verified before it is written. Only the object's label shows whether whole\n"
    "parts of a multipart upload are missing, so the command warns if such an object has no\n"
    "label; see larder-files(5), 'Encrypted objects'.\n\n"
    "Exit status: 0 the object is decrypted, 1 it is not, 2 usage error.\n\n"
    "Examples:\n"
    "  # Decrypt cat.jpg of the bucket photos, which 'larder offsite restore --to' has written.\n"
    "  larder decrypt my.key /mnt/restored/photos/cat.jpg -o cat.jpg\n"
    "  # Decrypt a file whose path does not show the object's name.\n"
    "  larder decrypt my.key download.bin --name photos/cat.jpg -o cat.jpg\n"
    "  # Decrypt a replica that has the store's key.\n"
    "  larder decrypt password.txt --dir /mnt/disk1/larder REPLICA -o cat.jpg";

int decrypt_run(int argc, char **argv)
{
    struct decrypt job = {.parts = {}};
    const struct option_spec options[] = {
        {"output", 'o', OPTION_TEXT, &job.output_option, 0, 0, NULL, "FILE",
         "file to write; a failure leaves it unchanged (default: standard output)"},
        {"name", 0, OPTION_TEXT, &job.name_option, 0, 0, NULL, "BUCKET/NAME",
         "original name of the object, written as in a URL (default: from the path)"},
        {"dir", 0, OPTION_TEXT, &job.dir_option, 0, 0, NULL, "DIR",
         "data directory whose keys the root password in KEYFILE opens (default: none)"},
        {"label", 0, OPTION_TEXT, &job.label_option, 0, 0, NULL, "TEXT",
         "label of the object, or 'none' (default: from the file's attributes)"},
    };
    const struct option_program program = {"larder decrypt", "KEYFILE FILE...", summary, options,
                                           countof(options)};
    return arguments_run(&program, argc, argv, 2, INT_MAX, decrypt, &job);
}
