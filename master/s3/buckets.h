#include "master/s3/operations.h"
