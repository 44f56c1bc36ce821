/* The S3 header that asks for server-side encryption, and confirms it. */
#pragma once

#define ENCRYPTION_HEADER    "x-amz-server-side-encryption"
#define ENCRYPTION_ALGORITHM "AES256"
