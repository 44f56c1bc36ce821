# The rules that build and run the fuzzers. The Makefile includes this file.

.PHONY: fuzz fuzz-build

FUZZERS := $(patsubst tests/fuzz/%.c,build/fuzz/%,$(wildcard tests/fuzz/*.c))
FUZZ_SECONDS ?= 10
FUZZ_CC ?= clang-22
FUZZ_FLAGS := $(STANDARD) -g -O1 -fsanitize=fuzzer-no-link,address,undefined -fno-sanitize-recover=all -pthread
build/fuzz/obj/%.o: %.c Makefile tests/fuzz/fuzz.mk
	@mkdir -p $(@D)
	$(if $(Q),@echo "  CC   $< (fuzz)")
	$(Q)$(CCACHE) $(FUZZ_CC) $(ALL_CPPFLAGS) $(FUZZ_FLAGS) $(RELOCATABLE) -MMD -MP -c -o $@ $<
build/fuzz/libcommon.a: $(patsubst %.c,build/fuzz/obj/%.o,$(call lib_sources,common))
	@rm -f $@
	$(Q)$(AR) rcs $@ $^
build/fuzz/libbuckets.a: $(patsubst %.c,build/fuzz/obj/%.o,$(call lib_sources,master/buckets))
	@rm -f $@
	$(Q)$(AR) rcs $@ $^
build/fuzz/settings build/fuzz/policy build/fuzz/acl build/fuzz/claim_text: build/fuzz/libbuckets.a
build/fuzz/accounts: build/fuzz/obj/master/accounts/links.o
build/fuzz/receipt: build/fuzz/obj/master/s3/objects/receipt.o
build/fuzz/oidc_token build/fuzz/oidc_keys build/fuzz/oidc_discovery: \
	$(patsubst %,build/fuzz/obj/master/oidc/%.o,token jws discovery)
build/fuzz/callback: build/fuzz/obj/tools/larder/console/callback.o
build/fuzz/offsite_list: build/fuzz/obj/tools/larder/offsite/mirror/old_list.o
build/fuzz/offsite_lines: $(patsubst %,build/fuzz/obj/tools/larder/offsite/copy/%.o,catalog changes head line list_file tag) \
	$(patsubst %,build/fuzz/obj/tools/larder/%.o,offsite/medium/scratch terminal/interrupt terminal/output terminal/control_filter)
build/fuzz/version_request: build/fuzz/obj/tools/larder/offsite/restore/version_request.o
build/fuzz/offsite_token: build/fuzz/obj/tools/larder/offsite/token.o
build/fuzz/offsite_passphrase: $(patsubst %,build/fuzz/obj/tools/larder/%.o,offsite/passphrase terminal/output \
	terminal/control_filter)
build/fuzz/saved_settings: $(patsubst %,build/fuzz/obj/tools/larder/%.o,offsite/restore/restore_rules import/digest import/minio_policy)
build/fuzz/mc_admin: build/fuzz/obj/master/s3/mc_admin/mc_body.o
build/fuzz/import_page: build/fuzz/obj/tools/larder/import/page.o
build/fuzz/number_tags: build/fuzz/obj/tools/larder/import/number_tags.o
build/fuzz/minio_policy: $(patsubst %,build/fuzz/obj/tools/larder/import/%.o,policy_translation minio_policy digest)
build/fuzz/users_export: $(patsubst %,build/fuzz/obj/tools/larder/import/users_%.o,export canonical)
build/fuzz/answer: build/fuzz/obj/tools/larder/bench/response_parser.o
build/fuzz/compact_attribute: build/fuzz/obj/volume/objects/attribute_fields.o
build/fuzz/bucket_values: build/fuzz/obj/tools/larder/api/buckets/bucket_values.o
build/fuzz/control_filter: build/fuzz/obj/tools/larder/terminal/control_filter.o
build/fuzz/decrypt_inputs: $(patsubst %,build/fuzz/obj/tools/larder/%.o,terminal/key_file recovery/ciphertext \
	terminal/output terminal/control_filter)
build/fuzz/membership: $(patsubst %,build/fuzz/obj/tools/larder/server/%.o,disks/membership failover/role)
build/fuzz/selection: $(patsubst %,build/fuzz/obj/tools/larder/%.o,console/objects/selection console/objects/preview \
	console/html files/media_type terminal/output terminal/control_filter)
build/fuzz/secrets_copy: $(patsubst %,build/fuzz/obj/tools/larder/server/%.o,security/secrets_copy files)
build/fuzz/secrets_copy build/fuzz/token: $(patsubst %,build/fuzz/obj/tools/larder/%.o,server/joining/token server/disks/membership \
	server/failover/role terminal/output terminal/control_filter)
build/fuzz/membership build/fuzz/secrets_copy build/fuzz/token: $(patsubst %,build/fuzz/obj/tools/larder/%.o, \
	server/security/revocations \
	server/security/certificates server/network/network terminal/output terminal/control_filter)
build/fuzz/%: build/fuzz/obj/tests/fuzz/%.o build/fuzz/libcommon.a
	$(if $(Q),@echo "  LINK $@")
	$(Q)$(FUZZ_CC) $(FUZZ_FLAGS) -fsanitize=fuzzer,address,undefined -o $@ $(filter %.o,$^) $(filter-out %/libcommon.a,$(filter %.a,$^)) build/fuzz/libcommon.a $(LDLIBS)
fuzz-build: $(FUZZERS)
fuzz: fuzz-build
	@tools/internal/run-fuzz.sh $(FUZZ_SECONDS) $(FUZZERS)
