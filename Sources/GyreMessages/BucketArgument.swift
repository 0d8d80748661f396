/// The name of a bucket for a suggested command, or a placeholder if the name would need quoting in a shell.
public func bucketArgument(_ name: some Collection<UInt8>) -> String {
    let isPlain = name.allSatisfy { byte in
        let character = Character(UnicodeScalar(byte))
        return character.isASCII && (character.isLetter || character.isNumber || "-._:/@".contains(character))
    }
    return isPlain && name.first != UInt8(ascii: "-") ? String(decoding: name, as: UTF8.self) : "BUCKET"
}
