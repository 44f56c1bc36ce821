/*
 * The names of the HTTP headers that larder's programs send to each other. larder-protocol(7) and
 * larder-shard-protocol(7) specify their values. The headers that are stored with an object are
 * file formats, and are in common/format/objects.
 */
#pragma once

/* A signature covers every header that begins with this, even one that the receiver does not
 * know. */
#define HEADER_PREFIX "Larder-"

/* --- Any request or response --- */

#define HEADER_BROWSER "Larder-Browser" /* The console acts for the browser at this address. */
#define HEADER_BROWSER_PROOF "Larder-Browser-Proof"
#define HEADER_EMPTY         "Larder-Empty" /* An object may be empty, or a claimed disk must be. */
#define HEADER_ERROR         "Larder-Error" /* The reason for a refusal, for programs to read. */
#define HEADER_OUTCOME       "Larder-Outcome" /* The change may have been made despite the error. */
#define HEADER_REQUEST_ID    "Larder-Request-Id"
#define HEADER_SHARD         "Larder-Shard"
#define HEADER_SIGNATURE     "Larder-Signature"
#define HEADER_TLS "Larder-Tls" /* A TLS port has received a request that was not encrypted. */

/* --- Between clients and a master --- */

#define HEADER_CHECKPOINT       "Larder-Checkpoint"
#define HEADER_DELETE_MARKER    "Larder-Delete-Marker"
#define HEADER_IF_EPOCH         "Larder-If-Epoch"
#define HEADER_KEEP_EXISTING    "Larder-Keep-Existing" /* This means "If-None-Match: *". */
#define HEADER_MOVED            "Larder-Moved"
#define HEADER_MOVED_REPLICAS   "Larder-Moved-Replicas"
#define HEADER_NATIVE_PORT      "Larder-Native-Port"
#define HEADER_REPAIR           "Larder-Repair"
#define HEADER_SEQUENCE         "Larder-Sequence"
#define HEADER_UNCONVERTED      "Larder-Unconverted"
#define HEADER_UNDER_REPLICATED "Larder-Under-Replicated"
#define HEADER_VERSION          "Larder-Version"

/* --- In requests to a volume server --- */

#define HEADER_CHECK     "Larder-Check"
#define HEADER_IDENTITY  "Larder-Identity"
#define HEADER_INTERNAL  "Larder-Internal"
#define HEADER_MASTER    "Larder-Master"
#define HEADER_OWNER     "Larder-Owner"
#define HEADER_SAW       "Larder-Saw"
#define HEADER_TERM      "Larder-Term"
#define HEADER_TOMBSTONE "Larder-Tombstone"
#define HEADER_INTENT    "Larder-Intent"
#define HEADER_TURN      "Larder-Turn"

/* A master sends these only to a server that has announced their feature (features.h). */
#define HEADER_CONVERTING   "Larder-Converting"
#define HEADER_COPY_FROM    "Larder-Copy-From"
#define HEADER_COPY_HEADERS "Larder-Copy-Headers"
#define HEADER_COPY_RANGE   "Larder-Copy-Range"
#define HEADER_DIGEST       "Larder-Digest"
#define HEADER_MANIFEST     "Larder-Manifest"
#define HEADER_MD5          "Larder-MD5"
#define HEADER_TRAILER      "Larder-Trailer"
/* Each of these has the ID of a deposit, in lower-case hex digits. */
#define HEADER_ADOPT   "Larder-Adopt"
#define HEADER_DEPOSIT "Larder-Deposit"
#define HEADER_DISCARD "Larder-Discard"

/* These need no feature, because an older server may ignore them. */
#define HEADER_COPY_TIMEOUT "Larder-Copy-Timeout" /* Milliseconds to wait for an idle source. */
#define HEADER_HOLD         "Larder-Hold"         /* See volume/requests/hold.h. */
#define HEADER_SPIN_UP      "Larder-Spin-Up"      /* Some volume of the store has --wake-hours. */
#define HEADER_TIME         "Larder-Time"         /* The object's time in Unix milliseconds. */

/* --- In a volume server's responses --- */

/* In a 404 for HEAD, this says that the file is in the quarantine, and can be salvaged. */
#define HEADER_QUARANTINED "Larder-Quarantined"
/* This says why the request's signature was refused. */
#define HEADER_REFUSED "Larder-Refused"
/* In a 503, this has the address of a source to which a gatherer could not connect. */
#define HEADER_UNREACHABLE "Larder-Unreachable"
/* This says what the server could not check in a file without attributes. */
#define HEADER_UNVERIFIED "Larder-Unverified"
#define HEADER_VERIFIED   "Larder-Verified"

/* In a master's response to ROUTE_REPLICA_INFO, this says that the key is unlinked. */
#define HEADER_UNLINKED "Larder-Unlinked"

/* --- Between masters --- */

/* These belong to forwarded requests. With HEADER_ABSENT, the response tells the forwarding master
 * to log a delete as one of a missing key. */
#define HEADER_ABSENT    "Larder-Absent"
#define HEADER_BUCKET    "Larder-Bucket"
#define HEADER_CLIENT    "Larder-Client"
#define HEADER_FORWARDED "Larder-Forwarded"
#define HEADER_HOPS      "Larder-Hops"
#define HEADER_RECEIPT   "Larder-Receipt"

/* These belong to the masters' checks of each other (master/cluster/peer_check.h). */
#define HEADER_CERTIFICATE "Larder-Certificate" /* The responder's http_tls_generation(). */
#define HEADER_CHECKER     "Larder-Checker"     /* The master that sends the check. */
#define HEADER_PADDING     "Larder-Padding" /* This marks a check, and the response repeats it. */
/* In a response, the leader warns the checking master (master/cluster/one_machine_uploads.h). In
 * the checks of a warned master, this has one_machine_failing_ms(). */
#define HEADER_CROWDING "Larder-Crowding"

/* `larder server` marks its periodic requests with the first header, so that they do not count as
 * work. An idle master adds the second to its response to such a health check. */
#define HEADER_ROUTINE "Larder-Routine"
#define HEADER_IDLE    "Larder-Idle"

#define HEADER_BATCH    "Larder-Batch" /* The range of the keys that move to another shard. */
#define HEADER_LOG_HEAD "Larder-Log-Head"

/* These belong to ROUTE_STORED, as does HEADER_VERSION (master/objects/shard_client.h). */
#define HEADER_BYPASS_GOVERNANCE "Larder-Bypass-Governance"
#define HEADER_FIND_MARKER       "Larder-Find-Marker" /* A GET describes a key's delete marker. */
#define HEADER_NEEDS_MD5 "Larder-Needs-MD5" /* A GET computes a pending MD5, and gets ST_BUSY. */
#define HEADER_REPORT_ABSENT "Larder-Report-Absent"
#define HEADER_RESULT        "Larder-Result" /* The response's enum status. */

/* --- The supervisor and the console --- */

#define HEADER_CONSOLE  "Larder-Console"  /* The response comes from a console, not a master. */
#define HEADER_NO_STORE "Larder-No-Store" /* See tools/larder/server/joining/empty_reply.h. */
#define HEADER_TOKEN    "Larder-Token"    /* The console's upload.js spells this name too. */
