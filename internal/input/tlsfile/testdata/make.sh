#!/bin/sh
# SPDX-FileCopyrightText: the tiergate authors
# SPDX-License-Identifier: Apache-2.0
#
# Makes the files of this folder with OpenSSL 3 and keytool. The keys protect nothing.
set -eu
cd "$(dirname "$0")"
rm -f ./*.p12 ./*.jks
new() { openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 36500 "$@"; }
new -subj /CN=ca -keyout ca.key -out ca.pem
new -subj /CN=client -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE -keyout plain.key -out client.pem
rm ca.key

encrypt() { openssl pkcs8 -topk8 -in plain.key -passout pass:changeit "$@"; }
encrypt -v2 aes-256-cbc -out aes256.key
encrypt -v2 aes-128-cbc -v2prf hmacWithSHA1 -out aes128-sha1.key
encrypt -v2 des3 -v2prf hmacWithSHA512 -out des3-sha512.key
encrypt -v1 PBE-SHA1-3DES -out pbes1.key
encrypt -scrypt -out scrypt.key
openssl ec -in plain.key -aes256 -passout pass:changeit -out traditional.key

openssl pkcs12 -export -in client.pem -inkey plain.key -certfile ca.pem -name client -passout pass:changeit -out openssl.p12
openssl pkcs12 -export -nokeys -in ca.pem -passout pass:changeit -out unmarked.p12
for type in p12 jks; do
	format=$(echo "$type" | sed s/p12/pkcs12/)
	keytool -importcert -noprompt -alias ca -file ca.pem -storetype "$format" -storepass changeit -keystore "trust.$type"
	cp "trust.$type" "ca-first.$type"
	keytool -importkeystore -srckeystore openssl.p12 -srcstorepass changeit -srcalias client \
		-deststoretype "$format" -deststorepass changeit -destkeypass changeit -destkeystore "ca-first.$type"
done
