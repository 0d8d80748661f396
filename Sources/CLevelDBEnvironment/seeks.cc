// LevelDB merges a table into the next level after some hundred lookups have passed it in vain, and has no option against that. It
// takes each for a seek of the disk, though the Bloom filter has answered from memory. So random reads would rewrite the whole store.
// The linker sends the call of `Version::UpdateStats` here (Package.swift); false says that no merge is due.
//
// The linker cannot redirect the call in `Version::RecordReadSample`, which is in the same object file. That call is harmless: it
// counts one seek for each MiB that an iterator reads, and a table is merged only after one seek for each 16 KiB of its size.
extern "C" bool __wrap__ZN7leveldb7Version11UpdateStatsERKNS0_8GetStatsE(void *, const void *) { return false; }
