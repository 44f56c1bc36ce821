/*
 * A client that sends this header with a GET of a whole large object may get the object's block
 * digest (block_digest.h) in the same header. It can then verify the download without computing an
 * MD5. The digest belongs to the response's Content-MD5. Any server may leave the header out.
 */
#pragma once

#define HEADER_DOWNLOAD_DIGEST "Larder-Block-Digest"
