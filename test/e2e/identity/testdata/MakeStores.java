// SPDX-FileCopyrightText: the tiergate authors
// SPDX-License-Identifier: Apache-2.0

import java.io.File;
import java.io.FileOutputStream;
import java.security.KeyStore;
import java.security.Security;
import org.bouncycastle.jce.provider.BouncyCastleProvider;

/** Writes the stores that only a program can make: those of Bouncy Castle, and one with two passwords. */
public class MakeStores {
    static final char[] PASSWORD = "changeit".toCharArray();

    public static void main(String[] args) throws Exception {
        Security.addProvider(new BouncyCastleProvider());
        write(KeyStore.getInstance("PKCS12", "BC"), "bc.p12", PASSWORD, "consumer");
        write(KeyStore.getInstance("PKCS12-3DES-3DES", "BC"), "bc-3des.p12", PASSWORD, "consumer");
        write(KeyStore.getInstance("PKCS12", "BC"), "bc-two.p12", PASSWORD, "api", "producer");
        write(KeyStore.getInstance("PKCS12", "BC"), "bc-trust.p12", PASSWORD);
        write(KeyStore.getInstance("PKCS12", "SUN"), "two-passwords.p12", "changekey".toCharArray(), "consumer");
    }

    static void write(KeyStore store, String file, char[] keyPassword, String... aliases) throws Exception {
        store.load(null, null);
        for (String alias : aliases) {
            KeyStore from = KeyStore.getInstance(new File(alias + ".p12"), PASSWORD);
            store.setKeyEntry(alias, from.getKey(alias, PASSWORD), keyPassword, from.getCertificateChain(alias));
        }
        if (aliases.length == 0) {
            store.setCertificateEntry("ca", KeyStore.getInstance(new File("trust.p12"), PASSWORD).getCertificate("ca"));
        }
        try (var out = new FileOutputStream(file)) {
            store.store(out, PASSWORD);
        }
    }
}
