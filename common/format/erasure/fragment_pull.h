/*
 * Erasure coding creates its files with ordinary pulls (volume/requests/pull.c). A data fragment is
 * pulled as a range of a replica. A file that must be computed is pulled from a URL with a plan
 * (gather_plan.h), and such a pull may give "-" as the file's MD5. A volume server with
 * FEATURE_FRAGMENTS understands three more headers in a pull:
 *
 * - With HEADER_MANIFEST, the fragment is checked against the manifest, and is sealed before it
 *   gets its name. If it does not match, the response is 422. A computed fragment replaces a
 *   missing one, so it may use three quarters of the disk's reserve.
 * - With `Larder-Unlinked: 1`, the file is marked as unlinked, as by UNLINK, before it gets its
 *   name.
 * - With `Larder-Converting: 1`, the master may abandon the pull and unlock the key. The pull ends
 *   if the master disconnects, and gets 409 instead of replacing a different file. A fragment is
 *   marked as a draft unless it is sealed.
 *
 * A conversion frees space on the disks that have a replica, and uses space on the other disks. A
 * fragment that a conversion writes may use half of the disk's reserve, or three quarters if the
 * disk has a replica of the object. A disk that is too full for the fragments of other objects can
 * therefore still convert the replicas that it holds.
 *
 * If a pull fails because one server cannot connect to another, the response has
 * HEADER_UNREACHABLE.
 */
#ifndef LARDER_COMMON_FRAGMENT_PULL_H
#define LARDER_COMMON_FRAGMENT_PULL_H

#define HEADER_CONVERTING "Larder-Converting"

#endif
