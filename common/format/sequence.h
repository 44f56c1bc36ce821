/* How an index continues the sequence numbers of a lost one, if the clock does not help. */
#ifndef LARDER_COMMON_SEQUENCE_H
#define LARDER_COMMON_SEQUENCE_H

/* Each disk records a sequence number of its owner (owner.h). The lost index is assumed to have
 * made at most this many changes after the highest of them. */
enum { SEQUENCE_UNREPORTED_MAX = 1 << 24 };

#endif
