//! Node, ACL and seed files as people save them.
