apiVersion: v2
name: larder
description: An S3-compatible object store in which any machine may fail
type: application
# `make chart` sets version and appVersion from common/base/version.h.
version: 0.0.0
kubeVersion: ">=1.25.0-0"
keywords: [s3, object-storage]
